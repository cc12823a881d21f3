//! An export in pages.

use bytes::Bytes;
use onefold_types::{Revision, Term};

use super::Fixture;
use crate::store::{EventsPage, Export, ExportPages, SettledPage};
use crate::{DeleteRangeRequest, KvError, PutRequest};

struct Pages {
    export: Export,
    bytes_max: usize,
}

impl ExportPages for Pages {
    fn settled(&self, from: Bytes) -> Result<SettledPage, KvError> {
        self.export.settled_page(from, self.bytes_max)
    }

    fn events(&self, from: (Revision, u32)) -> Result<EventsPage, KvError> {
        self.export.events_page(from, self.bytes_max)
    }
}

#[test]
fn pages_of_any_size_make_up_the_whole_export() {
    let mut store = Fixture::new();
    // Every fourth value lies apart from its version.
    for number in 0..30 {
        let value = vec![7; if number % 4 == 0 { 600 } else { 6 }];
        store.put(PutRequest::new(format!("{number:02}"), value)).unwrap();
    }
    store.put(PutRequest::new("15", "at the compacted revision")).unwrap();
    store.compact(store.revision()).unwrap();
    store.put(PutRequest::new("05", "overwritten")).unwrap();
    store.put(PutRequest::new("07 is new", "")).unwrap();
    store.delete(DeleteRangeRequest::prefix("2")).unwrap();

    let export = || Export::new(store.view(), Term::ZERO).unwrap();
    let settled: Vec<_> = export().settled().collect();
    let events: Vec<_> = export().events().collect();
    assert_eq!((settled.len(), events.len()), (29, 13));
    assert_eq!(export().settled_page("00".into(), 0).unwrap().records.len(), 1);
    for bytes_max in [0, 200, 1000, usize::MAX] {
        let paged = export().with_pages(Box::new(Pages { export: export(), bytes_max }));
        assert_eq!(paged.settled().collect::<Vec<_>>(), settled, "{bytes_max}");
        assert_eq!(paged.events().collect::<Vec<_>>(), events, "{bytes_max}");
    }
}
