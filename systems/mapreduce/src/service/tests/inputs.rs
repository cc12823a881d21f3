//! Input that is empty, or not read as a whole.

use onefold_files::mount::mode;
use onefold_files::{CreateOptions, FileSystem, FinishOptions, posix};

use super::fixture::{Cluster, spec, streaming};
use super::results::append;
use crate::{JobSpec, MapReduce, Program, warnings};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_is_left_out_is_said_also_by_the_next_coordinator() {
    let mut cluster = Cluster::start(2).await;
    for key in ["_late", "_logs/1", "_logs/2", "_named", "_SUCCESS", "deep/.a.crc", "deep/a"] {
        cluster.put(&format!("in/{key}"), "a\n").await;
    }
    cluster.put("in/image", "\x01\0\x02").await;
    append(&cluster, "in/log", b"twice\n").await;
    cluster.files.make_directory("books", "in/unfinished/_temporary").await.expect("a marker");
    let gate = cluster.folder.path().join("gate");
    let mapper = format!("until [ -e {} ]; do sleep 0.05; done; grep -a twice", gate.display());
    let mut spec = spec(streaming(&mapper, None));
    spec.input = ["in/*", "in/_named", "in/log"].map(|key| format!("/books/{key}")).to_vec();
    let job = cluster.client().submit(spec).await.expect("accepted");
    cluster.wait_for(job, |status| status.summary.maps.running > 0).await;
    cluster.kill(cluster.coordinator().await);
    std::fs::write(gate, "").expect("a file");
    let status = cluster.wait(job).await;
    cluster.assert_succeeded(&status).await;
    assert_eq!(cluster.output().await, ["twice\t", "twice\t"]);
    let said = warnings(&status);
    let names: Vec<&str> = said.iter().filter_map(|it| Some(it.rsplit_once(": ")?.1)).collect();
    let hidden = "/books/in/_late, /books/in/_logs/, /books/in/unfinished/_temporary/";
    assert_eq!(names, [hidden, "/books/in/log", "/books/in/image"]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_empty_result_is_an_empty_input_and_an_unfinished_one_is_none() {
    let cluster = Cluster::start(1).await;
    cluster.put("in/events", "").await;
    let mut first = spec(streaming("cat", None));
    (first.reducers, first.output) = (Some(0), "/books/step".to_owned());
    cluster.wait(cluster.client().submit(first).await.expect("accepted")).await;
    let input = vec!["/books/step".to_owned()];
    let status = cluster.succeed(JobSpec { input, ..spec(streaming("cat", Some("wc -l"))) }).await;
    assert_eq!(cluster.output().await, ["0"]);
    assert!(warnings(&status)[0].starts_with("the input is empty;"), "{status:?}");

    cluster.files.make_directory("books", "running/_temporary/job").await.expect("a marker");
    let input = vec!["/books/running".to_owned()];
    let early = JobSpec { input, overwrite: true, ..spec(Program::WordCount) };
    let error = cluster.client().submit(early).await.expect_err("it is no result").to_string();
    assert!(error.contains("begin with . or _"), "{error}");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reducer_runs_without_input_only_if_no_node_has_any() {
    let cluster = Cluster::start(2).await;
    for key in ["a", "b", "c", "d", "e", "f"] {
        cluster.put(&format!("in/{key}"), format!("{key}\n")).await;
    }
    for (pattern, count) in [("none", "0"), ("a", "1"), ("b", "1"), ("e", "1"), ("f", "1")] {
        let program = streaming(&format!("grep {pattern}"), Some("wc -l"));
        cluster.succeed(JobSpec { overwrite: true, ..spec(program) }).await;
        assert_eq!(cluster.output().await, [count], "{pattern}");
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn links_are_followed_within_their_bucket_and_nothing_is_read_twice() {
    let cluster = Cluster::start(1).await;
    cluster.put("in/a", "apple\n").await;
    cluster.put("days/b", "banana\n").await;
    for (key, target) in [
        ("in/latest", "a"),
        ("in/b", "../days/b"),
        ("in/days", "../days"),
        ("in/dangling", "absent"),
        ("days/back", "../in"),
        ("other/absolute", "/books/in/a"),
    ] {
        let attributes = posix::example(mode::SYMLINK | 0o777);
        let options = CreateOptions { attributes, ..CreateOptions::default() };
        let mut writer = cluster.files.create("books", key, options).await.expect("a writer");
        writer.write(target.into()).await.expect("written");
        writer.finish(FinishOptions::default()).await.expect("a link");
    }
    let reading = |path: &str| JobSpec {
        input: vec![path.to_owned()],
        overwrite: true,
        ..spec(Program::WordCount)
    };

    cluster.succeed(reading("/books/in/latest")).await;
    assert_eq!(cluster.output().await, ["apple\t1"]);
    let status = cluster.succeed(reading("/books/in")).await;
    assert_eq!(cluster.output().await, ["apple\t1", "banana\t1"]);
    assert!(warnings(&status).concat().contains("/books/in/dangling"), "{status:?}");

    for path in ["in/days/b", "in/days/", "in/days/[b]", "i*/d*s/b", "in/days/back/days/b"] {
        cluster.succeed(reading(&format!("/books/{path}"))).await;
        assert!(cluster.output().await.contains(&"banana\t1".to_owned()), "{path}");
    }

    for (path, reason) in
        [("/books/in/dangling", "leads nowhere"), ("/books/other", "of some machine")]
    {
        let job = cluster.client().submit(reading(path)).await.expect("accepted");
        let status = cluster.wait(job).await;
        assert!(format!("{:?}", status.error).contains(reason), "{status:?}");
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_folder_is_read_whose_files_are_not_its_rows() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client();
    for (table, sign, said) in [
        ("delta", "_delta_log/0.json", "a Delta table"),
        ("ice", "metadata/v1.metadata.json", "an Iceberg table"),
        ("hudi", ".hoodie/hoodie.properties", "a Hudi table"),
        ("spark", "_temporary/0/task/part-1", "still being written"),
        ("ours", "_temporary/job-000099/", "still being written"),
    ] {
        cluster.put(&format!("{table}/t/{sign}"), "").await;
        cluster.put(&format!("{table}/t/d=1/part-0"), "row\n").await;
        for path in ["", "t", "t/d=1", "t/d*/part-*"] {
            let input = vec![format!("/books/{table}/{path}")];
            let job = client.submit(JobSpec { input, ..spec(Program::WordCount) }).await;
            let error = cluster.wait(job.expect("accepted")).await.error.expect(path);
            assert!(error.contains(&format!("/books/{table}/t/ is {said}")), "{error}");
        }
    }
    cluster.put("spark/t/_SUCCESS", "").await;
    let input = vec!["/books/spark/t".to_owned(), "/books/delta/t/d=1/part-0".to_owned()];
    cluster.succeed(JobSpec { input, ..spec(Program::WordCount) }).await;
    assert_eq!(cluster.output().await, ["row\t2"]);
    cluster.stop().await;
}
