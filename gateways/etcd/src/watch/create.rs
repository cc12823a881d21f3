//! What a client asks for when it creates a watch.

use bytes::Bytes;
use onefold_kv as kv;

use crate::convert::revision;
use crate::proto::etcdserverpb::WatchCreateRequest;
use crate::proto::etcdserverpb::watch_create_request::FilterType;

/// A watch as asked for.
#[derive(Clone, Debug)]
pub(crate) struct Create {
    /// The requested id; 0 to have one assigned.
    pub(crate) id: i64,
    /// What to follow.
    pub(crate) request: kv::WatchRequest,
    /// Split large answers.
    pub(crate) fragment: bool,
    /// Tell now and then that nothing happened.
    pub(crate) progress_notify: bool,
}

impl Create {
    /// Reads a request.
    pub(crate) fn parse(request: WatchCreateRequest) -> Self {
        // For watches alone, etcd reads an empty key as the smallest one.
        let key = match request.key.is_empty() {
            true => Bytes::from_static(&[0]),
            false => request.key,
        };
        let followed = kv::WatchRequest {
            key,
            range_end: request.range_end,
            from_revision: revision(request.start_revision),
            filters: filters(&request.filters),
            prev_kv: request.prev_kv,
        };
        Self {
            id: request.watch_id,
            request: followed,
            fragment: request.fragment,
            progress_notify: request.progress_notify,
        }
    }
}

/// Filters that are not in the API filter nothing, as in etcd.
fn filters(filters: &[i32]) -> kv::WatchFilters {
    kv::WatchFilters {
        no_put: filters.contains(&FilterType::Noput.into()),
        no_delete: filters.contains(&FilterType::Nodelete.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn create(key: &'static [u8], range_end: &'static [u8]) -> WatchCreateRequest {
        WatchCreateRequest {
            key: Bytes::from_static(key),
            range_end: Bytes::from_static(range_end),
            ..Default::default()
        }
    }

    #[test]
    fn an_empty_key_is_the_smallest_one() {
        let all = Create::parse(create(b"", b"\0"));
        assert_eq!(all.request.span(), kv::KeySpan::From(Bytes::from_static(b"\0")));
    }

    #[test]
    fn filters_leave_out_what_they_name() {
        let request = WatchCreateRequest { filters: vec![1, 77], ..create(b"a", b"") };
        let filters = Create::parse(request).request.filters;
        assert!(filters.no_delete);
        assert!(!filters.no_put);
    }
}
