//! Jobs that add to a table, and outputs that go away.

use onefold_files::{FileSystem, Removal, Setting, VersionedFiles, Versioning, VersionsRequest};

use super::fixture::{Cluster, spec, streaming};
use crate::{JobDefinition, Load, MapReduce, OutputFormat, Phase};

fn load(mapper: &str, load: Load) -> JobDefinition {
    let mut job = JobDefinition::try_from(spec(streaming(mapper, None))).expect("valid");
    job.settings.output_folders = Some("day".to_owned());
    job.settings.load = Some(load);
    job.settings.map_attempts = Some(1);
    job
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn loads_change_only_their_partitions_and_leave_no_temporary_version() {
    let cluster = Cluster::start(1).await;
    cluster.files.set_versioning("books", Versioning::Enabled).await.expect("a bucket");
    let client = cluster.client();
    for (rows, job, table) in [
        ("1\ta\n2\tb\n", load("cat", Load::Append), "a b"),
        ("2\tc\n3\td\n", load("cat", Load::Append), "a b c d"),
        ("2\tx\n", load("cat; exit 3", Load::OverwritePartitions), "a b c d"),
        ("2\te\n4\tf\n", load("cat", Load::OverwritePartitions), "a d e f"),
    ] {
        cluster.put("in/rows", rows).await;
        let status = cluster.wait(client.submit_job(job).await.expect("accepted")).await;
        assert_eq!(cluster.output().await.join(" "), table, "{status:?}");
    }
    let all = VersionsRequest { bucket: "books".to_owned(), limit: 1000, ..Default::default() };
    for version in cluster.files.list_versions(all).await.expect("listed").entries {
        assert!(!version.key.contains("_temporary"), "{version:?}");
    }

    let mut by_month = load("cat", Load::Append);
    by_month.settings.output_folders = Some("month".to_owned());
    let error = client.submit_job(by_month).await.expect_err("other partitions").to_string();
    assert!(error.contains("give --partition-by day"), "{error}");
    cluster.set_level(3);
    let error = client.submit_job(load("cat", Load::Append)).await.expect_err("too new");
    assert!(error.to_string().contains("upgrade finish"), "{error}");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_partition_is_replaced_however_its_folder_is_spelled() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client();
    cluster.put("in/rows", "New York\tnew\n").await;
    cluster.put("out/day=New%20York/part-0", "old\n").await;
    let job = client.submit_job(load("cat", Load::OverwritePartitions)).await.expect("accepted");
    cluster.wait(job).await;
    assert_eq!(cluster.output().await, ["new"]);

    cluster.put("out/day=New York/part-0", "old\n").await;
    let job = client.submit_job(load("cat", Load::OverwritePartitions)).await.expect("accepted");
    let status = cluster.wait(job).await;
    assert!(format!("{status:?}").contains("in the two folders"), "{status:?}");
    assert_eq!(cluster.output().await, ["new", "old"]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_load_that_an_earlier_coordinator_has_published_is_not_called_cancelled() {
    let cluster = Cluster::start(1).await;
    cluster.put("in/rows", "1\ta\n").await;
    let client = cluster.client();
    let job = client.submit_job(load("sleep 60", Load::Append)).await.expect("accepted");
    cluster.wait_for(job, |status| status.summary.maps.running > 0).await;
    let marker = format!("/books/_temporary/{job}/_SUCCESS").parse().expect("a path");
    cluster.files.publish(&marker, "out/", false).await.expect("published");
    client.cancel(job).await.expect("it runs");
    cluster.assert_succeeded(&cluster.wait(job).await).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_job_whose_output_is_removed_fails() {
    let cluster = Cluster::start(1).await;
    cluster.put("in/rows", "a\n").await;
    for bucket in ["emptied", "removed"] {
        cluster.files.create_bucket(bucket).await.expect("created");
        let gate = cluster.folder.path().join(bucket);
        let mapper = format!("until [ -e {} ]; do sleep 0.05; done; cat", gate.display());
        let mut job = spec(streaming(&mapper, None));
        job.output = format!("/{bucket}/out");
        let job = cluster.client().submit(job).await.expect("accepted");
        cluster.wait_for(job, |status| status.summary.maps.running > 0).await;
        cluster.files.remove_tree(bucket, "", Removal::Final).await.expect("emptied");
        if bucket == "removed" {
            cluster.files.delete_bucket(bucket).await.expect("removed");
        }
        std::fs::write(gate, "").expect("a file");
        assert_eq!(cluster.wait(job).await.summary.phase, Phase::Failed);
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn jobs_end_in_a_bucket_that_locks_every_version() {
    let cluster = Cluster::start(1).await;
    cluster.files.set_versioning("books", Versioning::Enabled).await.expect("a bucket");
    let lock = r#"{"default": {"mode": "COMPLIANCE", "days": 1, "years": null}}"#;
    cluster.files.set_setting("books", Setting::ObjectLock, Some(lock.into())).await.expect("set");
    let whole = |mapper| {
        let mut job = load(mapper, Load::Append);
        job.settings.load = None;
        job.overwrite = true;
        job
    };
    for (rows, job, table) in [
        ("1\tx\n", whole("cat; exit 3"), ""),
        ("1\ta\n2\tb\n", whole("cat"), "a b"),
        ("2\tc\n", load("cat", Load::Append), "a b c"),
        ("2\tx\n", load("cat; exit 3", Load::OverwritePartitions), "a b c"),
        ("2\td\n", load("cat", Load::OverwritePartitions), "a d"),
        ("3\te\n", whole("cat"), "e"),
    ] {
        cluster.put("in/rows", rows).await;
        let job = cluster.client().submit_job(job).await.expect("accepted");
        let status = cluster.wait(job).await;
        assert_eq!(status.summary.phase == Phase::Failed, rows.contains('x'), "{status:?}");
        assert!(!status.error.unwrap_or_default().contains("could not be removed"));
        assert_eq!(cluster.output().await.join(" "), table);
        let keys = cluster.list("").await;
        assert!(keys.iter().all(|key| !key.contains("_temporary")), "{keys:?}");
    }
    let all = VersionsRequest { bucket: "books".to_owned(), limit: 1000, ..Default::default() };
    let versions = cluster.files.list_versions(all).await.expect("listed").entries;
    let replaced = versions.iter().filter(|version| version.key.starts_with("out/day=2/part-"));
    assert_eq!(replaced.filter(|version| version.file.is_some()).count(), 3, "{versions:?}");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_load_with_another_type_fails_before_its_first_task() {
    let cluster = Cluster::start(1).await;
    cluster.put("in/rows", "1\t2\n").await;
    let mut states = Vec::new();
    for columns in ["day,n:int", "day,n:string"] {
        let mut job = load("cat", Load::Append);
        job.settings.output_format = Some(OutputFormat::Parquet);
        job.settings.output_columns = Some(columns.to_owned());
        let job = cluster.client().submit_job(job).await.expect("accepted");
        states.push((cluster.wait(job).await, cluster.list("").await));
    }
    let (refused, keys) = &states[1];
    let error = refused.error.as_deref().unwrap_or_default();
    assert!(error.contains("\"n\" as string, and the table has int"), "{refused:?}");
    assert_eq!((refused.summary.maps.total, keys), (0, &states[0].1));
    cluster.stop().await;
}
