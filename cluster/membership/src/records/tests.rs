use std::sync::atomic::AtomicUsize;

use onefold_kv::testing::Replica;
use onefold_kv::{EventKind, KeyValue};
use serde::{Deserialize, Serialize};

use super::*;

/// Records that were decoded, in the one test that counts them.
static DECODED: AtomicUsize = AtomicUsize::new(0);
const COUNTED: &str = "counted";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Pet {
    #[serde(deserialize_with = "count")]
    name: String,
    tag: u64,
}

fn count<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    let name = String::deserialize(deserializer)?;
    DECODED.fetch_add(name.starts_with(COUNTED).into(), Ordering::Relaxed);
    Ok(name)
}

impl Record for Pet {
    type Key = String;
    type Refused = std::convert::Infallible;

    const SUBJECT: &'static str = "pets";
    const PREFIX: &'static str = "pets/entry/";
    const NEXT_KEY: &'static str = "pets/next";
    const NUMBER_MIN: u64 = 16;

    fn key(&self) -> String {
        self.name.clone()
    }

    fn parse_key(text: &str) -> Option<String> {
        Some(text.to_owned())
    }

    fn number(&self) -> Option<u64> {
        Some(self.tag)
    }
}

fn stored(key: &str, value: &str, revision: u64) -> KeyValue {
    let (key, value) = (key.to_owned().into(), value.to_owned().into());
    KeyValue { key, value, mod_revision: Revision(revision), ..KeyValue::default() }
}

/// A put of a pet with this tag, or its deletion.
fn event(name: &str, tag: Option<u64>, revision: u64) -> Event {
    let value = tag.map(|tag| format!(r#"{{"name":"{name}","tag":{tag}}}"#)).unwrap_or_default();
    let kind = if tag.is_some() { EventKind::Put } else { EventKind::Delete };
    Event { kind, kv: stored(&format!("pets/entry/{name}"), &value, revision), prev_kv: None }
}

async fn add(pets: &WatchedRecords<Pet>, name: &str) {
    let decide = |now: &Records<Pet>| {
        let tag = now.next.max(Pet::NUMBER_MIN);
        let pet = Pet { name: name.to_owned(), tag };
        Ok(Change { next: Some(tag + 1), ..Change::put((), vec![pet]) })
    };
    pets.change(decide).await.unwrap();
}

async fn raise_level(kv: &dyn Kv) {
    kv.put(PutRequest::new(schema::LEVEL.key, Feature::GuardedRecords.level().to_string()))
        .await
        .unwrap();
}

#[test]
fn events_change_the_copy_unless_it_has_them_already() {
    let mut pets = Records::<Pet>::default();
    let first = [event("a", Some(16), 5), event("ab", Some(17), 5), event("a", None, 7)];
    let changed = apply_events(&mut pets, &first).unwrap();
    assert_eq!(changed, [(Revision(5), 16), (Revision(5), 17), (Revision(7), 16)]);
    let earlier = pets.clone();

    // From a replica that is behind.
    let again = [event("a", Some(16), 5), event("ab", Some(18), 9)];
    assert_eq!(apply_events(&mut pets, &again).unwrap(), [(Revision(9), 17), (Revision(9), 18)]);
    assert_eq!(pets.all.keys().collect::<Vec<_>>(), ["ab"]);
    let has = |pets: &Records<Pet>| [16, 17, 18].map(|tag| pets.all.numbered(tag).is_some());
    assert_eq!((has(&earlier), has(&pets)), ([false, true, false], [false, false, true]));
}

#[test]
fn the_journal_says_when_it_has_forgotten_a_change() {
    let mut journal = Journal::after(Revision(3));
    journal.extend(vec![(Revision(4), 1), (Revision(5), 2)]);
    assert_eq!(journal.since(Revision(2)), None);
    assert_eq!(journal.since(Revision(4)), Some([2].into()));
    journal.extend(vec![(Revision(6), 3); 1023]);
    assert_eq!(journal.since(Revision(3)), None);
    assert_eq!(journal.since(Revision(4)), Some([2, 3].into()));
}

#[test]
fn what_a_newer_program_wrote_is_named_and_not_guessed() {
    let mut pets = Records::<Pet>::default();
    for (key, value) in [("pets/entry/a", "{}"), ("pets/next", "x"), ("pets/next", "15")] {
        let error = apply_put(&mut pets, &stored(key, value, 1)).unwrap_err();
        assert!(matches!(&error, RecordsError::Undecodable { key: named, .. } if named == key));
    }
}

#[tokio::test]
async fn a_change_decodes_only_what_it_writes() {
    let folder = tempfile::tempdir().unwrap();
    let replica = Replica::alone(folder.path()).await;
    raise_level(&replica.kv).await;
    let pets = WatchedRecords::<Pet>::new(Arc::new(replica.kv.clone()), Records::default());
    let adding = async {
        let mut news = pets.subscribe();
        news.wait_for(|_| pets.is_read()).await.unwrap();
        for count in 1..=20 {
            let before = pets.get().revision;
            add(&pets, &format!("{COUNTED}{count}")).await;
            news.wait_for(|now| now.all.len() == count).await.unwrap();
            assert_eq!(pets.changed_since(before), Some([15 + count as u64].into()));
        }
    };
    let worker = Worker::new("pets");
    tokio::select! {
        () = adding => assert_eq!(DECODED.load(Ordering::Relaxed), 20),
        () = pets.watch(None, &worker) => unreachable!("it never ends"),
    }
}

#[tokio::test]
async fn no_change_is_made_on_a_state_that_another_node_has_changed() {
    let folder = tempfile::tempdir().unwrap();
    let replica = Replica::alone(folder.path()).await;
    let node = || WatchedRecords::<Pet>::new(Arc::new(replica.kv.clone()), Records::default());
    let (ours, theirs) = (node(), node());
    let rewrite = |name: &str| Change::put((), vec![Pet { name: name.to_owned(), tag: 16 }]);
    let write_as_0_2_0 = async |name: &str| {
        let value = format!(r#"{{"name":"{name}","tag":1}}"#);
        replica.kv.put(PutRequest::new(format!("pets/entry/{name}"), value)).await.unwrap();
    };
    add(&ours, "a").await;
    let (stale, compared) = ours.latest().await.unwrap();
    write_as_0_2_0("old").await;
    assert!(!ours.write(&stale, compared, &rewrite("a")).await.unwrap());

    raise_level(&replica.kv).await;
    let (stale, compared) = ours.latest().await.unwrap();
    assert!(compared == Compared::NextKey && stale.all.contains_key("old"));
    theirs.change(|_| Ok(rewrite("a"))).await.unwrap();
    assert!(!ours.write(&stale, compared, &rewrite("a")).await.unwrap());
    // Neither copy is watched.
    add(&theirs, "b").await;
    add(&ours, "c").await;
    assert_eq!(theirs.read().await.unwrap().all["c"].tag, 18);
}

/// The cores name these keys themselves, since they cannot depend on the schema.
#[test]
fn the_schema_has_the_keys_of_the_cores() {
    use onefold_node_core::catalog::KeyspaceRecord;
    use onefold_node_core::placement::assignments::Assignment;
    use onefold_node_core::registry::NodeRecord;

    fn keys<R: Record>() -> [&'static str; 2] {
        [R::PREFIX, R::NEXT_KEY]
    }
    assert_eq!(keys::<NodeRecord>(), [schema::NODES.prefix, schema::NEXT_NODE.key]);
    assert_eq!(keys::<KeyspaceRecord>(), [schema::KEYSPACES.prefix, schema::NEXT_KEYSPACE.key]);
    assert_eq!(keys::<Assignment>(), [schema::ASSIGNMENTS.prefix, schema::NEXT_ASSIGNMENT.key]);
}
