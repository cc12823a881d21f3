//! Pages that take their count from the page before.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use onefold_types::Revision;
use proptest::prelude::*;

use super::Fixture;
use crate::store::question::Page;
use crate::store::{Asker, Question, RemainingKeys, RemainingKeysCache};
use crate::{DeleteRangeRequest, PutRequest, RangeRequest, SortOrder};

#[derive(Debug, Default)]
struct Noted {
    rests: Mutex<Vec<(RemainingKeys, u64)>>,
    found: AtomicUsize,
}

impl RemainingKeysCache for Noted {
    fn count(&self, rest: &RemainingKeys) -> Option<u64> {
        let count = self.rests.lock().unwrap().iter().find(|(noted, _)| noted == rest)?.1;
        self.found.fetch_add(1, Ordering::Relaxed);
        Some(count)
    }

    fn note(&self, rest: RemainingKeys, count: u64) {
        self.rests.lock().unwrap().push((rest, count));
    }
}

fn key(number: u8) -> Bytes {
    vec![b'k', number].into()
}

fn store_of(keys: u8) -> (Fixture, Arc<Noted>, Asker) {
    let (mut store, noted) = (Fixture::new(), Arc::new(Noted::default()));
    for number in 0..keys {
        store.put(PutRequest::new(key(number), "value")).unwrap();
    }
    (store, noted.clone(), Asker { rests: Some(noted), ..Asker::default() })
}

#[test]
fn only_the_first_page_of_a_list_counts_whatever_is_written_meanwhile() {
    let (mut store, noted, asker) = store_of(10);
    let revision = Revision(store.revision());
    let mut request = RangeRequest { limit: 3, revision, ..RangeRequest::prefix("k") };
    let counts = [(); 4].map(|()| {
        let page = request.ask_as(&store.view(), &asker).unwrap();
        request.key = [&page.kvs.last().unwrap().key[..], &[0]].concat().into();
        store.delete(DeleteRangeRequest::key(key(page.count as u8))).unwrap();
        page.count
    });
    assert_eq!((counts, noted.found.load(Ordering::Relaxed)), ([10, 7, 4, 1], 3));
}

proptest! {
    #[test]
    fn any_page_is_the_same_with_what_others_have_counted(
        steps in prop::collection::vec((0..8_u8, 0..12_u8, 10..13_u8, 0..4_u64, 0..3_u64, any::<[bool; 3]>()), 1..60),
    ) {
        let (mut store, _, asker) = store_of(12);
        for (kind, first, end, limit, age, [is_cut, is_filtered, is_descending]) in steps {
            match kind {
                0 => drop(store.put(PutRequest::new(key(first), "value")).unwrap()),
                1 => drop(store.delete(DeleteRangeRequest::key(key(first))).unwrap()),
                _ => {}
            }
            let request = RangeRequest {
                key: key(first),
                range_end: key(end),
                limit,
                revision: Revision(store.revision() - age),
                min_mod_revision: is_filtered.then_some(Revision(6)),
                sort_order: if is_descending { SortOrder::Descend } else { SortOrder::None },
                ..RangeRequest::default()
            };
            let page = Page { request, bytes_max: if is_cut { 15 } else { usize::MAX } };
            prop_assert_eq!(page.ask_as(&store.view(), &asker), page.ask(&store.view()));
        }
    }
}
