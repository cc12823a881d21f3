//! Watches at a node without a replica.

use std::time::Duration;

use onefold_kv::{
    AuthChange, AuthError, Caller, Closure, CompactRequest, DeleteRangeRequest, Keyspaces, Kv,
    KvError, Load, LoadStep, Password, PutRequest, ROOT, RelayStatus, RoutedKv, WatchPoll,
    WatchRequest, Watcher,
};
use onefold_types::{GroupId, NodeId, Revision, SessionId, SessionTag};
use tokio::time::timeout;

use crate::cluster::{Cluster, LONG, describe, events, put};

/// More than the calls that a connection carries at once.
const IDLE_WATCHES: usize = 1_100;

/// A node without a replica of a cluster that has a leader.
async fn outsider(cluster: &Cluster) -> (Keyspaces, RoutedKv) {
    cluster.leader().await;
    let keyspaces = Keyspaces::default();
    keyspaces.set_remote(GroupId::KV, cluster.running());
    let kv = RoutedKv::new(&keyspaces, GroupId::KV, cluster.outsider_peers());
    (keyspaces, kv)
}

fn status(keyspaces: &Keyspaces) -> RelayStatus {
    let statuses = keyspaces.subscription_statuses();
    assert_eq!(statuses.len(), 1, "{statuses:?}");
    statuses[0].1
}

async fn watch(kv: &dyn Kv, request: WatchRequest) -> Box<dyn Watcher> {
    kv.watch(request).await.expect("it is watched")
}

/// Writes a key, and checks that this is the next event of each watcher.
async fn all_hear(writer: &dyn Kv, key: &str, watchers: &mut [Box<dyn Watcher>]) -> Revision {
    let revision = put(writer, key, "1").await;
    for watcher in watchers {
        assert_eq!(describe(&events(watcher, 1).await), [format!("{revision} put {key}=1")]);
    }
    revision
}

async fn failure(watcher: &mut Box<dyn Watcher>) -> KvError {
    timeout(LONG, watcher.next()).await.expect("it ends").expect_err("it is told no event")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn watches_share_a_subscription_and_go_on_wherever_the_replicas_are() {
    let mut cluster = Cluster::start(3).await;
    let (keyspaces, kv) = outsider(&cluster).await;
    let writer = cluster.any();
    let mut busy = vec![watch(&kv, WatchRequest::prefix("busy")).await];
    let mut idle = Vec::new();
    for number in 0..IDLE_WATCHES {
        let key = format!("idle/{number}").into();
        idle.push(watch(&kv, WatchRequest { key, ..WatchRequest::default() }).await);
    }
    assert_eq!(status(&keyspaces).watches, IDLE_WATCHES as u64 + 1);
    all_hear(&writer, "busy", &mut busy).await;

    // Progress is told without an event, and a compaction ends no idle watch.
    put(&writer, "unwatched", "1").await;
    let revision = put(&writer, "unwatched", "2").await;
    writer.compact(CompactRequest { revision, physical: false }).await.expect("it is compacted");
    while idle[0].next_revision() <= revision {
        let batch = idle[0].catch_up().await.expect("the watch goes on");
        assert!(batch.events.is_empty() && batch.compacted.is_none(), "{batch:?}");
    }

    cluster.stop(NodeId(1)).await;
    cluster.leader().await;
    let revision = all_hear(&writer, "busy", &mut busy).await;
    assert!(status(&keyspaces).holder_changes_total > 0);

    // A replica arrives, and a new watch reads from it. Then it leaves again.
    let replica = cluster.kv(NodeId(3));
    keyspaces.set_local(replica.clone());
    let request = WatchRequest { from_revision: revision.next(), ..WatchRequest::prefix("busy") };
    busy.push(watch(&kv, request).await);
    all_hear(&writer, "busy", &mut busy).await;
    assert_eq!(replica.watchers_here(), 1);
    keyspaces.set_remote(GroupId::KV, vec![NodeId(2)]);
    all_hear(&writer, "busy", &mut busy).await;
    assert_eq!(replica.watchers_here(), 0);
    all_hear(&writer, "idle/0", &mut idle[..1]).await;

    keyspaces.forget(GroupId::KV);
    let error = failure(&mut idle[1]).await;
    assert!(matches!(error, KvError::Unavailable { .. }), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_subscription_serves_the_past_and_large_revisions_to_those_who_may() {
    const LARGE_VALUES: usize = 22;
    let cluster = Cluster::start(1).await;
    let (keyspaces, kv) = outsider(&cluster).await;
    let writer = cluster.kv(NodeId(1));

    // Below the level that has subscriptions a watch polls, and afterwards it goes on without a gap.
    keyspaces.allow_subscriptions(false);
    let anonymous = kv.on_behalf_of(Caller::Anonymous);
    let mut watchers = [watch(&*anonymous, WatchRequest::prefix("small")).await];
    let first = all_hear(&writer, "small", &mut watchers).await;
    assert!(keyspaces.subscription_statuses().is_empty());
    keyspaces.allow_subscriptions(true);
    all_hear(&writer, "small", &mut watchers).await;
    assert_eq!(status(&keyspaces).watches, 1);

    let from_first = WatchRequest { from_revision: first, ..WatchRequest::prefix("") };
    let poll = WatchPoll { watch: from_first, wait: Duration::from_secs(30), bytes_max: 1 << 20 };
    let past = kv.watch_poll(poll.clone()).await.expect("it answers");
    assert_eq!(describe(&past.events), ["2 put small=1", "3 put small=1"]);

    // One revision that no frame could hold.
    let value = bytes::Bytes::from(vec![7; 1 << 20]);
    for number in 0..LARGE_VALUES {
        let request = PutRequest::new(format!("large/{number:02}"), value.clone());
        writer.put(request).await.expect("the put is done");
    }
    let mut large = watch(&kv, WatchRequest { prev_kv: true, ..WatchRequest::prefix("l") }).await;
    let deleted = writer.delete_range(DeleteRangeRequest::prefix("l")).await.expect("it is done");
    let told = events(&mut large, 1).await;
    assert_eq!(told.len(), LARGE_VALUES, "a revision is told at once");
    assert!(told.iter().all(|event| event.prev_kv.as_ref().is_some_and(|kv| kv.value == value)));

    let revision = deleted.header.revision;
    writer.compact(CompactRequest { revision, physical: false }).await.expect("it is compacted");
    let too_late = kv.watch_poll(poll).await.expect("it answers");
    assert_eq!(too_late.compacted, Some(revision));

    for change in [
        AuthChange::UserAdd { name: ROOT.to_owned(), password: Password::None },
        AuthChange::UserGrantRole { user: ROOT.to_owned(), role: ROOT.to_owned() },
        AuthChange::Enable,
    ] {
        writer.auth().change(change).await.expect("the cluster may");
    }
    put(&writer, "small", "secret").await;
    let nobody = KvError::Auth(AuthError::UserEmpty);
    assert_eq!(failure(&mut watchers[0]).await, nobody);
    assert_eq!(anonymous.watch(WatchRequest::prefix("small")).await.err(), Some(nobody));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_load_that_replaces_the_history_ends_watches_as_compacted_at_every_node() {
    let cluster = Cluster::start(1).await;
    let (_keyspaces, relayed) = outsider(&cluster).await;
    let replica = cluster.kv(NodeId(1));
    let mut watchers = [
        watch(&replica, WatchRequest::prefix("")).await,
        watch(&relayed, WatchRequest::prefix("")).await,
    ];
    // The loaded state has the same revision and lacks the key, so no revision tells of the change.
    let revision = all_hear(&replica, "key", &mut watchers).await;
    let line = 7;
    let compacted = Revision::ZERO;
    let steps = [
        LoadStep::Close(Closure { reason: "a restore".to_owned(), prefixes: Vec::new() }),
        LoadStep::Begin { line, revision, compacted },
        LoadStep::End { line, revision, compacted },
        LoadStep::Open(8),
    ];
    for (sequence, step) in (1..).zip(steps) {
        let tag = SessionTag { session: SessionId(1), sequence, acknowledged_below: sequence };
        let is_done = replica.load_counted(Load { epoch: 1, step }, tag).await;
        assert_eq!(is_done, Ok(true));
    }
    for watcher in &mut watchers {
        let batch = timeout(LONG, watcher.next()).await.expect("it ends").expect("not by an error");
        assert_eq!(batch.compacted, Some(revision));
        assert!(batch.events.is_empty(), "{batch:?}");
    }

    let mut later = [
        watch(&replica, WatchRequest::prefix("")).await,
        watch(&relayed, WatchRequest::prefix("")).await,
    ];
    all_hear(&replica, "key", &mut later).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_without_a_replica_counts_the_writes_of_all_nodes() {
    let cluster = Cluster::start(1).await;
    let (keyspaces, kv) = outsider(&cluster).await;
    put(&kv, "own", "1").await;
    put(&cluster.any(), "other", "1").await;
    kv.delete_range(DeleteRangeRequest::key("own")).await.expect("it is deleted");
    keyspaces.refresh_standing(GroupId::KV, &cluster.outsider_peers()).await;
    let counts = keyspaces.relay_counts(GroupId::KV).expect("it has relayed");
    assert_eq!([counts.puts, counts.deletions, counts.leader_changes], [2, 1, 1]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_watch_is_judged_by_changed_users_also_without_a_leader() {
    let mut cluster = Cluster::start(2).await;
    let (_keyspaces, kv) = outsider(&cluster).await;
    let mut watcher = watch(&*kv.on_behalf_of(Caller::Anonymous), WatchRequest::prefix("")).await;
    let mut trusted = [watch(&kv, WatchRequest::prefix("")).await];
    let leader = cluster.leader().await;
    for change in [
        AuthChange::UserAdd { name: ROOT.to_owned(), password: Password::None },
        AuthChange::UserGrantRole { user: ROOT.to_owned(), role: ROOT.to_owned() },
        AuthChange::Enable,
    ] {
        kv.auth().change(change).await.expect("the cluster may");
    }
    all_hear(&cluster.kv(leader), "key", &mut trusted).await;
    let follower = cluster.running().into_iter().find(|node| *node != leader);
    cluster.stop(follower.expect("there are two")).await;
    assert_eq!(failure(&mut watcher).await, KvError::Auth(AuthError::UserEmpty));
}
