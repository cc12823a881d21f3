//! What the views of an image show.

use std::sync::Arc;
use std::time::Duration;

use crate::Part;
use crate::manifest::{FIRST_FORMAT, format_at};
use crate::methods::{Condition, Cursor, GetStamps, Holder, Pages, Read, ReadRequest, Stamps};
use crate::pages::Pager;
use crate::records::{WORK, is_among};
use bytes::Bytes;
use futures::future::try_join_all;
use onefold_files::image::BucketEntry;
use onefold_files::{FilesError, LocalFiles, Query};
use onefold_kv::{KeySpan, KeyValue, KvError, StoreImage};
use onefold_node_core::catalog::KeyspaceRecord;
use onefold_node_core::records::Record;
use onefold_records::schema;
use onefold_table::SpaceView;
use onefold_transport::{Class, Method, RemoteCode, RemoteError, Router};
use onefold_types::{GroupId, NodeId};
use onefold_worker::try_blocking;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::cut::Head;
use super::listing::BucketPager;
use super::{ImageServer, from_call, from_files, from_kv, unavailable};

const HELD: &str = schema::HELD.prefix;

/// How long the node that holds a view may take for some pages.
const READ_TIMEOUT: Duration = Duration::from_secs(20);

pub(super) fn register(server: &Arc<ImageServer>, router: &mut Router) {
    router.answer(Read, server, async |server, mut request| {
        if let Part::Bucket(bucket) = &request.part
            && let Some(holder) = server.pins.delegate_of(request.id, bucket)
        {
            request.holder = holder;
        }
        let (holder, group) = request.holder;
        if holder != server.member.id {
            return pass_on::<Read>(&server, holder, &request).await;
        }
        let view = server.pins.view(request.id, group)?;
        let read = move || {
            let count = |_: &BucketEntry| {
                server.count_entry();
                true
            };
            pages_with(Some(&server.files), &view, request, &count)
        };
        try_blocking(unavailable, read).await
    });
    router
        .answer(GetStamps, server, async |server, (id, holder)| stamps(&server, id, holder).await);
}

/// Asks the node that holds a view.
pub(super) async fn pass_on<M: Method>(
    server: &ImageServer,
    node: NodeId,
    request: &M::Request,
) -> Result<M::Response, RemoteError> {
    let call =
        server.member.peers.call::<M>(node, Class::Bulk, request, Bytes::new(), READ_TIMEOUT);
    Ok(call.await.map_err(from_call)?.0)
}

async fn stamps(server: &ImageServer, id: u64, holder: Holder) -> Result<Stamps, RemoteError> {
    let ((node, group), peers) = (holder, &server.member.peers);
    let ask = async |holder: Holder| {
        peers.ask::<GetStamps>(holder.0, &(id, holder), READ_TIMEOUT).await.map_err(from_call)
    };
    if node != server.member.id {
        return ask(holder).await;
    }
    let view = server.pins.view(id, group)?;
    if group == GroupId::NAMESPACE {
        let asking: Vec<_> = server.pins.delegates(id).into_iter().map(&ask).collect();
        return Ok(try_join_all(asking).await?.into_iter().flatten().collect());
    }
    let read = move || Query(&view).bucket_stamps().map_err(from_files);
    let stamps = try_blocking(unavailable, read).await?;
    Ok(stamps.into_iter().map(|(bucket, stamp)| (bucket, (group, stamp))).collect())
}

/// The head of a group in a view. `between` bounds the applied index of a namespace's group when the view was pinned.
///
/// # Errors
/// When the table cannot be read.
pub fn head(group: GroupId, view: &SpaceView, between: (u64, u64)) -> Result<Head, RemoteError> {
    match group {
        GroupId::SYSTEM => system(&StoreImage(view)).map_err(from_kv),
        _ if group.is_namespace() => files(&Query(view), between).map_err(from_files),
        _ => StoreImage(view).head().map(Head::Keyspace).map_err(from_kv),
    }
}

fn files(query: &Query<'_>, between: (u64, u64)) -> Result<Head, FilesError> {
    let (buckets, last_number) = (query.bucket_images()?, query.counters()?.last_id);
    let head =
        Head::Files { buckets, last_number, is_closed: query.check_open().is_err(), between };
    let state = query.group_state()?;
    let has_transfers = !state.intents.is_empty() || !state.arrivals.is_empty();
    Ok(if has_transfers { Head::Transferring(Box::new(head), state) } else { head })
}

fn system(store: &StoreImage<'_>) -> Result<Head, KvError> {
    let value = |key: &'static str| store.currents(&KeySpan::One(key.into())).next().transpose();
    let unfinished =
        value(schema::UNFINISHED_LOAD.key)?.map(|it| serde_json::from_slice(&it.value)).transpose();
    let mut condition = Condition {
        is_standby: value(schema::STANDBY_ORDER.key)?.is_some(),
        is_closed: store.head()?.is_closed,
        unfinished: unfinished.map_err(|error| KvError::Internal {
            reason: format!("{}: {error}", schema::UNFINISHED_LOAD.key),
        })?,
        ..Condition::default()
    };
    for record in records(store, Bytes::new()) {
        let record = record?;
        let key = carried_key(&record);
        condition.has_work |= is_among(&key, &WORK);
        condition.records =
            condition.records.wrapping_add(xxh3_64_with_seed(&record.value, xxh3_64(&key)));
    }
    let catalog =
        store.currents(&span(KeyspaceRecord::PREFIX, &Bytes::new())).map(|it| Ok(it?.value));
    let catalog = catalog.collect::<Result<Vec<Bytes>, KvError>>()?;
    // From the same view as the records, so that none of them is of a later level.
    let level = value(schema::LEVEL.key)?.map(|record| record.value);
    let format = format_at(level.as_deref());
    if format == FIRST_FORMAT {
        return Ok(Head::System(condition, catalog));
    }
    Ok(Head::LaterSystem(condition, catalog, format))
}

/// The keys with a prefix, from one on.
fn span(prefix: &'static str, from: &Bytes) -> KeySpan {
    KeySpan::Between {
        start: Bytes::from(prefix).max(from.clone()),
        end: KeySpan::prefix_end(prefix.as_bytes()),
    }
}

/// The records that an image has, from a key on.
fn records<'a>(
    store: &'a StoreImage<'_>,
    from: Bytes,
) -> impl Iterator<Item = Result<KeyValue, KvError>> + 'a {
    [HELD]
        .into_iter()
        .chain(schema::carried())
        .flat_map(move |prefix| store.currents(&span(prefix, &from)))
}

fn carried_key(record: &KeyValue) -> Bytes {
    record.key.slice(if is_among(&record.key, &[HELD]) { HELD.len() } else { 0 }..)
}

/// The next pages of a part; of a bucket, with the entries that `is_wanted` picks.
///
/// # Errors
/// When the table cannot be read, or the group lacks that part.
pub fn pages(
    view: &SpaceView,
    request: ReadRequest,
    is_wanted: &dyn Fn(&BucketEntry) -> bool,
) -> Result<Pages, RemoteError> {
    pages_with(None, view, request, is_wanted)
}

fn pages_with(
    files: Option<&LocalFiles>,
    view: &SpaceView,
    request: ReadRequest,
    is_wanted: &dyn Fn(&BucketEntry) -> bool,
) -> Result<Pages, RemoteError> {
    let (mut pager, mut next) = (Pager::default(), None);
    match (request.part, request.holder.1, request.cursor) {
        (Part::Records, GroupId::SYSTEM, cursor) => {
            let from = match cursor {
                Some(Cursor::Records(last)) => [&last[..], &[0]].concat().into(),
                _ => Bytes::new(),
            };
            for record in records(&StoreImage(view), from) {
                let record = record.map_err(from_kv)?;
                if !pager.push(&(carried_key(&record), &record.value)) {
                    next = Some(Cursor::Records(record.key));
                    break;
                }
            }
        }
        (Part::Bucket(bucket), group, cursor) if group.is_namespace() => {
            let from = if let Some(Cursor::Bucket(place)) = &cursor { Some(place) } else { None };
            let mut pager = BucketPager::new(&bucket, files);
            let mut visit = |entry| !is_wanted(&entry) || pager.push(entry);
            Query(view).visit(&bucket, from, &mut visit).map_err(from_files)?;
            return Ok(pager.finish());
        }
        (Part::Keyspace(_), group, cursor) if group == GroupId::KV || group.is_keyspace() => {
            let after =
                if let Some(Cursor::Keyspace(entry)) = &cursor { Some(entry) } else { None };
            let visiting = StoreImage(view).visit(request.since, after, &mut |entry| {
                next = (!pager.push(&entry)).then(|| Cursor::Keyspace(entry.place()));
                next.is_none()
            });
            visiting.map_err(from_kv)?;
        }
        (part, group, _) => {
            return Err(RemoteError::new(
                RemoteCode::Invalid,
                format!("group {group} lacks {part}"),
            ));
        }
    }
    Ok(Pages { pages: pager.finish(), next })
}
