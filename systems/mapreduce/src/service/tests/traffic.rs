//! What nodes ask of each other.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::fixture::{Cluster, LONG, spec};
use crate::Program;

/// Ten of the fixture's heartbeats.
const WINDOW: Duration = Duration::from_millis(300);

/// Counts the words of so many files, with a map task for each.
async fn count_words(cluster: &Cluster, files: usize, reducers: u32) {
    for number in 0..files {
        cluster.put(&format!("in/{number}"), "one two two\n").await;
    }
    let mut spec = spec(Program::WordCount);
    (spec.split_bytes, spec.reducers) = (12, Some(reducers));
    assert_eq!(cluster.succeed(spec).await.summary.maps.total as usize, files);
    assert_eq!(cluster.output().await, [format!("one\t{files}"), format!("two\t{}", 2 * files)]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn workers_are_silent_before_and_after_a_job() {
    let cluster = Cluster::start(3).await;
    cluster.coordinator().await;
    sleep(WINDOW).await;
    assert_eq!(cluster.calls(), 0);
    count_words(&cluster, 12, 6).await;
    let falls_silent = async {
        let mut before = None;
        while before.replace(cluster.calls()) != Some(cluster.calls()) {
            sleep(WINDOW).await;
        }
    };
    timeout(LONG, falls_silent).await.expect("the workers stop reporting");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn workers_fall_back_to_the_calls_of_the_last_release() {
    let mut cluster = Cluster::start(3).await;
    cluster.has_old_methods = true;
    for node in 1..=3 {
        cluster.kill(node);
        cluster.start_node(node).await;
    }
    count_words(&cluster, 24, 6).await;
    cluster.stop().await;
}
