//! The steps of an import.

use onefold_files_api::import::{Identity, Import, ImportStep, origin_header};
use onefold_files_api::{Attributes, lock};

use super::*;

fn identity(time: u64) -> Identity {
    Identity::new(Timestamp(time), Some("e".into()), false)
}

fn put(after: Option<u64>, time: u64, content: Content) -> ImportStep {
    let headers = [origin_header("key", &identity(time), "there")].into();
    let attributes = Attributes { headers, ..Attributes::default() };
    ImportStep::Put { after: after.map(identity), identity: identity(time), attributes, content }
}

impl Store {
    fn with_versions() -> Self {
        let (mut store, versioning) = (Self::default(), Versioning::Enabled);
        store.run(Command::CreateBucket { bucket: BUCKET.into() }).unwrap();
        store.run(Command::SetVersioning { bucket: BUCKET.into(), versioning }).unwrap();
        store
    }

    fn imports(&mut self, step: ImportStep) -> bool {
        let steps = vec![("key".into(), step)];
        let reply = self.run(Command::Import(Import::new(BUCKET.into(), false, steps)));
        self.check();
        reply.unwrap() == Reply::Imported { refused: Vec::new() }
    }

    fn history(&self) -> (Vec<u64>, Vec<Version>) {
        let request = VersionsRequest { bucket: BUCKET.into(), limit: 9, ..Default::default() };
        let page = crate::version_list::list(&self.table, &request).unwrap();
        page.entries.iter().map(|it| (it.modified.0, it.version)).unzip()
    }
}

#[test]
fn a_late_version_takes_its_place_and_files_written_here_stay_the_latest() {
    let mut store = Store::with_versions();
    let extent = Extent { chunk: store.allocate(&[1]), offset: 0, length: 9 };
    assert!(store.imports(put(None, 200, Content::in_chunks(vec![extent]))));
    assert!(!store.imports(put(None, 200, Content::default())), "a second importer adds nothing");
    assert!(store.imports(put(Some(200), 100, Content::default())));
    let version = store.history().1[1];
    assert!(store.imports(ImportStep::Promote { after: Some(identity(100)), version }));
    assert_eq!(store.history().0, [200, 100]);

    store.put("key", Content::default()).unwrap();
    let (times, versions) = store.history();
    assert!(!store.imports(put(Some(times[0]), 300, Content::default())));
    assert!(!store.imports(ImportStep::Remove(versions[0], identity(times[0]))));
    assert!(store.imports(ImportStep::Remove(versions[1], identity(200))));
}

#[test]
fn locks_only_get_stronger() {
    let mut store = Store::with_versions();
    assert!(store.imports(put(None, 100, Content::default())));
    let version = store.history().1[0];
    for (name, value, is_taken) in [
        (lock::UNTIL_HEADER, "50", true),
        (lock::MODE_HEADER, lock::GOVERNANCE, true),
        (lock::UNTIL_HEADER, "49", false),
        (lock::MODE_HEADER, lock::COMPLIANCE, true),
        (lock::MODE_HEADER, lock::GOVERNANCE, false),
        (lock::HOLD_HEADER, lock::ON, true),
        (lock::HOLD_HEADER, "OFF", false),
    ] {
        let changes = vec![(name.into(), Some(value.into()))];
        assert_eq!(
            store.imports(ImportStep::Amend(version, identity(100), changes)),
            is_taken,
            "{name} {value}"
        );
    }
    assert!(!store.imports(ImportStep::Remove(version, identity(100))));
}
