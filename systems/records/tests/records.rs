//! Tables, copies and locks over a real store of one replica.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use onefold_kv::testing::Replica;
use onefold_kv::{Compare, DeleteRangeRequest, KeyValue, Kv, PutRequest, RangeRequest};
use onefold_records::{Consistency, LeaseLock, Table, UpdateError, View, WatchedCopy, schema};
use onefold_types::Revision;
use onefold_worker::{Worker, WorkerState};

const TTL: Duration = Duration::from_secs(10);

/// The values under a prefix, which should be numbers.
#[derive(Default)]
struct Numbers {
    numbers: Vec<u32>,
    damaged: usize,
}

impl View for Numbers {
    const CONSISTENCY: Consistency = Consistency::Linearizable;

    fn decode(_: Revision, records: &[KeyValue]) -> Self {
        let parse = |record: &KeyValue| str::from_utf8(&record.value).ok()?.parse().ok();
        let numbers: Vec<u32> = records.iter().filter_map(parse).collect();
        Self { damaged: records.len() - numbers.len(), numbers }
    }

    fn damage(&self) -> Option<String> {
        (self.damaged > 0).then(|| "a record is no number".to_owned())
    }
}

async fn put(kv: &dyn Kv, key: &'static str, value: &'static str) {
    kv.put(PutRequest::new(key, value)).await.expect("the store answers");
}

async fn until_state(worker: &Worker, state: WorkerState) {
    while worker.status().state != state {
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn a_table_stores_values_in_its_encoding_and_tells_a_damaged_record_from_an_absent_one() {
    const COUNTS: Table<u8> = schema::REPLICA_COUNTS.of();
    let folder = tempfile::tempdir().unwrap();
    let replica = Replica::alone(folder.path()).await;
    let kv = &replica.kv;
    let sound = COUNTS.record("sound");
    assert!(sound.create(kv, &5).await.unwrap());
    assert!(!sound.create(kv, &7).await.unwrap());
    let stored = kv.range(RangeRequest::key("replicas/sound")).await.unwrap();
    assert_eq!(stored.kvs[0].value, "5");

    put(kv, "replicas/damaged", "five").await;
    let all = COUNTS.list(kv, Consistency::Linearizable).await.unwrap();
    let found = Vec::from_iter(all.iter().map(|stored| (COUNTS.name_of(stored), stored.value)));
    assert_eq!(found, [("damaged", None), ("sound", Some(5))]);

    assert!(sound.remove(kv).await.unwrap());
    assert!(!sound.remove(kv).await.unwrap());
    assert_eq!(sound.get(kv, Consistency::Linearizable).await.unwrap(), None);
    assert!(!COUNTS.within("other").clear(kv).await.unwrap());
    assert!(COUNTS.clear(kv).await.unwrap());
}

#[tokio::test]
async fn a_copy_follows_its_prefix_and_its_worker_fails_while_a_record_is_damaged() {
    let folder = tempfile::tempdir().unwrap();
    let replica = Replica::alone(folder.path()).await;
    let kv = &replica.kv;
    put(kv, "numbers/a", "1").await;
    let copy = WatchedCopy::<Numbers>::new("numbers/");
    assert!(!copy.is_read() && !copy.is_followed());

    let worker = Worker::new("numbers");
    let changing = async {
        copy.until(|view| view.numbers == [1]).await;
        put(kv, "other/b", "7").await;
        put(kv, "numbers/b", "two").await;
        put(kv, "numbers/c", "3").await;
        copy.until(|view| view.numbers == [1, 3]).await;
        until_state(&worker, WorkerState::Failing).await;

        kv.delete_range(DeleteRangeRequest::key("numbers/b")).await.unwrap();
        until_state(&worker, WorkerState::Idle).await;
    };
    tokio::select! {
        () = copy.follow(kv, &worker) => unreachable!("it never ends"),
        () = changing => {}
    }
    assert!(copy.is_read() && copy.is_followed());
    assert_eq!(worker.status().last_error.unwrap().message, "a record is no number");
}

#[tokio::test]
async fn a_replica_that_lags_does_not_take_a_copy_back() {
    let folders = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let ahead = Replica::alone(folders[0].path()).await;
    let behind = Replica::alone(folders[1].path()).await;
    put(&behind.kv, "numbers/a", "1").await;
    put(&ahead.kv, "numbers/a", "1").await;
    put(&ahead.kv, "numbers/a", "2").await;

    let changes = Arc::new(AtomicUsize::new(0));
    let counted = changes.clone();
    let copy = WatchedCopy::<Numbers>::with_hook("numbers/", move |_, _| {
        counted.fetch_add(1, Ordering::Relaxed);
    });
    for replica in [&ahead, &behind] {
        let view = copy.load(&replica.kv, Consistency::Serializable).await.unwrap();
        assert_eq!(view.numbers, [2]);
    }
    assert_eq!(changes.load(Ordering::Relaxed), 1);
}

#[tokio::test]
async fn a_lock_has_one_holder_at_a_time_and_each_has_a_higher_revision() {
    let folder = tempfile::tempdir().unwrap();
    let replica = Replica::alone(folder.path()).await;
    let acquire = async |conditions| {
        LeaseLock::try_acquire(&replica.kv, "lock", "holder", TTL, conditions).await.unwrap()
    };
    let first = acquire(Vec::new()).await.unwrap();
    assert!(acquire(Vec::new()).await.is_none());
    let first_revision = first.revision();
    first.release().await.unwrap();

    put(&replica.kv, "obstacle", "").await;
    assert!(acquire(vec![Compare::absent("obstacle")]).await.is_none());
    assert!(acquire(Vec::new()).await.unwrap().revision() > first_revision);
}

#[tokio::test]
async fn the_holder_learns_that_its_lease_was_revoked() {
    let folder = tempfile::tempdir().unwrap();
    let replica = Replica::alone(folder.path()).await;
    let kv = &replica.kv;
    // Without the news of the revocation, the holder would go on for most of a day.
    let ttl = Duration::from_secs(86_400);
    let lock = LeaseLock::try_acquire(kv, "lock", "", ttl, Vec::new()).await.unwrap().unwrap();
    let lease = kv.range(RangeRequest::key("lock")).await.unwrap().kvs[0].lease;
    kv.lease_revoke(lease).await.unwrap();
    lock.keep_until_lost().await;
    assert!(lock.release().await.is_err());
}

#[tokio::test]
async fn concurrent_updates_all_count_and_none_writes_over_damage() {
    const COUNTS: Table<u8> = schema::REPLICA_COUNTS.of();
    let folder = tempfile::tempdir().unwrap();
    let replica = Replica::alone(folder.path()).await;
    let kv = &replica.kv;
    let count = COUNTS.record("count");
    let add = |known: Option<u8>| Ok::<_, ()>((known.unwrap_or(0) + 1, Vec::new()));
    let (first, second) = tokio::join!(count.update(kv, add), count.update(kv, add));
    assert_eq!(first.unwrap().max(second.unwrap()), 2);

    let before = count.get(kv, Consistency::Linearizable).await.unwrap();
    count.update(kv, |_| Ok::<_, ()>((2, Vec::new()))).await.unwrap();
    assert_eq!(count.get(kv, Consistency::Linearizable).await.unwrap(), before);

    put(kv, "replicas/count", "two").await;
    assert!(matches!(count.update(kv, add).await, Err(UpdateError::Damaged)));
}
