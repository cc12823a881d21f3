//! Progress requests and notifications while the store moves on.

use std::collections::BTreeMap;
use std::time::Duration;

use onefold_etcd::Options;
use onefold_etcd::proto::etcdserverpb::watch_request::RequestUnion;
use onefold_etcd::proto::etcdserverpb::{WatchCreateRequest, WatchResponse};
use tokio::task::JoinSet;

use crate::fixture::{Node, put, revision};
use crate::watching::{Watching, all, key};

/// The id in answers about all watches.
const ALL_WATCHES: i64 = -1;

/// What a client may conclude from the answers so far: up to which revision each watch is complete.
#[derive(Default)]
struct Complete(BTreeMap<i64, i64>);

impl Complete {
    /// Checks an answer for watches that have an event in every revision.
    fn note(&mut self, response: &WatchResponse) {
        let header = revision(&response.header);
        if response.watch_id == ALL_WATCHES {
            assert!(self.0.values().all(|told| *told == header), "{header}, after {:?}", self.0);
            return;
        }
        let told = self.0.entry(response.watch_id).or_insert(header);
        for event in &response.events {
            *told += 1;
            assert_eq!(event.kv.as_ref().map(|kv| kv.mod_revision), Some(*told));
        }
        assert!(header >= *told, "the header {header} is below its event {told}");
        if response.events.is_empty() {
            assert_eq!(header, *told, "a notification");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
async fn progress_is_neither_behind_nor_ahead_of_any_watch_while_writes_go_on() {
    let options = Options { progress_interval: Duration::from_millis(1), ..Options::default() };
    for node in [Node::start_unwrapped(options.clone()).await, Node::start_with(options).await] {
        let mut watching = Watching::start_apart(&node).await;
        let mut complete = Complete::default();
        for _ in 0..8 {
            let request = WatchCreateRequest { progress_notify: true, ..all() };
            watching.send(RequestUnion::CreateRequest(request)).await;
        }
        let mut writers = JoinSet::new();
        for _ in 0..8 {
            let mut kv = node.kv();
            writers.spawn(async move { while kv.put(put("a", "1")).await.is_ok() {} });
        }
        let (mut answers, mut reached) = (0, 0);
        while answers < 200 || reached < 500 {
            watching.ask_for_progress().await;
            reached = loop {
                let response = watching.next().await;
                complete.note(&response);
                if response.watch_id == ALL_WATCHES {
                    break revision(&response.header);
                }
            };
            answers += 1;
        }
    }
}

#[tokio::test]
async fn progress_is_not_told_before_a_watch_starts() {
    let options = Options { progress_interval: Duration::from_millis(5), ..Options::default() };
    let node = Node::start_unwrapped(options).await;
    let mut watching = Watching::start(&node).await;
    let notified = |request| WatchCreateRequest { progress_notify: true, ..request };
    watching.create(notified(WatchCreateRequest { start_revision: 4, ..key("later") })).await;
    let current = watching.create(notified(key("now"))).await.watch_id;
    watching.ask_for_progress().await;
    for _ in 0..5 {
        assert_eq!(watching.next().await.watch_id, current, "the other watches are notified");
    }
    node.put("other", "2").await;
    let last = node.put("other", "3").await;
    loop {
        let response = watching.next().await;
        if response.watch_id != current {
            assert_eq!(revision(&response.header), last);
        }
        if response.watch_id == ALL_WATCHES {
            break;
        }
    }
}
