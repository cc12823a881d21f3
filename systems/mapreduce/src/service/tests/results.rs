//! Results that follow each other, and input that goes on changing.

use onefold_files::{AppendRequest, FileSystem, ListRequest};

use super::fixture::{Cluster, spec, streaming};
use crate::{JobSpec, MapReduce, MapReduceError, Phase, Program};

pub(super) async fn append(cluster: &Cluster, key: &str, line: &'static [u8]) {
    let request = AppendRequest {
        bucket: "books".to_owned(),
        key: key.to_owned(),
        lengths: vec![line.len() as u64],
        ..AppendRequest::default()
    };
    cluster.files.append(request, line.into()).await.expect("appended");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_log_that_grows_is_read_as_it_was() {
    let cluster = Cluster::start(1).await;
    append(&cluster, "in/log", b"one\n").await;
    append(&cluster, "in/log", b"two\n").await;
    let client = cluster.client();
    let mapper = "sed \"s|^|$mapreduce_map_input_file |\"; sleep 0.5";
    let job = client.submit(spec(streaming(mapper, None))).await.expect("accepted");
    cluster.wait_for(job, |status| status.summary.maps.running > 0).await;
    append(&cluster, "in/log", b"three\n").await;
    let status = cluster.wait(job).await;
    cluster.assert_succeeded(&status).await;
    assert_eq!(cluster.output().await, ["/books/in/log one\t", "/books/in/log two\t"]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_result_is_replaced_by_a_whole_one_or_not_at_all() {
    let cluster = Cluster::start(2).await;
    cluster.put("in/a", "x\n").await;
    let mut all = spec(Program::WordCount);
    (all.input, all.overwrite) = (vec!["/books/".to_owned()], true);
    for _ in 0..2 {
        // Its own result lies among its input.
        cluster.succeed(all.clone()).await;
        assert_eq!(cluster.output().await, ["x\t1"]);
    }
    let client = cluster.client();
    let typo = JobSpec { program: streaming("ctu -f1", None), ..all.clone() };
    let job = client.submit(typo).await.expect("accepted");
    assert_eq!(cluster.wait(job).await.summary.phase, Phase::Failed);
    assert_eq!(cluster.output().await, ["x\t1"]);
    let left = cluster.list("").await;
    assert!(!left.iter().any(|key| key.contains("_temporary")), "{left:?}");

    for input in ["/books/out", "/books/out/part-*"] {
        let within = JobSpec { input: vec![input.to_owned()], ..all.clone() };
        let error = client.submit(within).await.expect_err("its input would be removed");
        assert!(matches!(error, MapReduceError::Invalid { .. }), "{error}");
    }
    cluster.put("out/notes", "mine").await;
    let error = client.submit(all).await.expect_err("a file would be removed").to_string();
    assert!(error.contains("contains notes, which no job wrote"), "{error}");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_empty_bucket_takes_a_result_in_folders() {
    let cluster = Cluster::start(1).await;
    cluster.put("in/a", "x\t1\ny\t2\n").await;
    cluster.files.create_bucket("result").await.expect("created");
    let client = cluster.client();
    let job = |mapper| {
        let mut job = spec(streaming(mapper, None));
        job.configure(crate::Setting::OutputFolders, "k");
        client.submit(JobSpec {
            output: "/result".to_owned(),
            reducers: Some(0),
            overwrite: true,
            ..job
        })
    };
    for (mapper, keys) in [("exit 3", ""), ("cat", "_SUCCESS k=x/part-m-00000 k=y/part-m-00000")] {
        cluster.wait(job(mapper).await.expect("accepted")).await;
        let all = ListRequest { bucket: "result".to_owned(), limit: 10, ..ListRequest::default() };
        let entries = cluster.files.list(all).await.expect("listed").entries;
        assert_eq!(Vec::from_iter(entries.into_iter().map(|it| it.key)).join(" "), keys);
    }
    assert!(job("cat").await.is_err_and(|it| it.to_string().contains("a bucket with files")));
    cluster.stop().await;
}
