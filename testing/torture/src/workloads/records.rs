//! Record appends: several writers append to one file, and readers look at its end.
//!
//! The file shows the order in which the appends happened, so judging them needs no search.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use onefold_checker::history::Nanos;
use onefold_checker::{Guarantee, Violation};
use onefold_files::{AppendRequest, Appended, CreateOptions, FileSystem, FilesError, Removal};
use onefold_local::retry_for;
use rand::RngExt;
use tokio::time::{Instant, timeout};

use super::probe::at_each;
use super::{Caller, Callers, System, Workload, change_bucket_soon, create_bucket, payload};
use crate::cluster::{Node, TIMEOUT};
use crate::excuses::Cause;
use crate::findings::Findings;
use crate::run::{Round, Run};

const BUCKET: &str = "records";
const CLIENTS: usize = 3;
const REST_MAX: Duration = Duration::from_millis(400);
/// Long enough for the client library to repeat an append across a change of leaders.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(15);
const RECORD_BYTES: Range<usize> = 8..12 << 10;
/// Of so many requests, one reads the end of the file.
const REQUESTS_PER_LOOK: u32 = 5;
const LOOK_BYTES: u64 = 16 << 10;

#[derive(Clone, Debug)]
enum Event {
    /// An append of this payload, with the number and the offset that it was answered.
    Append(u64, Option<(u64, u64)>),
    /// The last bytes of the file, and where they begin.
    Look(u64, Bytes),
    /// What an append was told that lacked room although no disk was full.
    Refused(String),
}

#[derive(Clone, Debug)]
struct Seen {
    called: Nanos,
    returned: Nanos,
    event: Event,
}

/// The files of a run, one for each round.
pub struct Records {
    callers: Callers<Seen>,
    /// The file of the round before, as it was then.
    before: Option<(String, Bytes)>,
}

impl Records {
    pub async fn prepare(run: &Run) -> anyhow::Result<Self> {
        create_bucket(&run.cluster, BUCKET).await?;
        Ok(Self { callers: Callers::new(), before: None })
    }
}

#[async_trait]
impl Workload for Records {
    fn system(&self) -> System {
        System::Appends
    }

    fn start(&mut self, run: &Run, round: Round) {
        change_bucket_soon(run, BUCKET);
        for _ in 0..CLIENTS {
            self.callers.spawn(run, round, |caller| client(caller, key(round)));
        }
    }

    async fn probe(&self, nodes: &[Node], deadline: Instant) -> anyhow::Result<()> {
        at_each(nodes, deadline, |node| async {
            append(&*node.client.files(), "probe", payload::fresh(RECORD_BYTES.end)).await?;
            Ok(())
        })
        .await
    }

    async fn judge(&mut self, run: &Run, round: Round, _: &Range<Nanos>) -> anyhow::Result<()> {
        let history = self.callers.finish().await;
        let files = run.cluster.client.files();
        let files = &*files;
        let read_back = async |key: &str| {
            retry_for(TIMEOUT, || async { Ok(read_end(files, key, u64::MAX).await?.1) }).await
        };
        let content = read_back(&key(round)).await?;
        let mut found = judge(&history, &content);
        if let Some((key, then)) = self.before.replace((key(round), content)) {
            if read_back(&key).await?.starts_with(&then) {
                let keys = [key];
                let remove =
                    || async { Ok(files.remove_many(BUCKET, &keys, Removal::Final).await?) };
                retry_for(TIMEOUT, remove).await?;
            } else {
                let what = format!("{key} has changed since it was read back");
                found.push(Violation { promise: Guarantee::Durable, what, evidence: Vec::new() });
            }
        }
        let mut report = run.report.lock();
        for seen in history {
            let what = match seen.event {
                Event::Append(_, Some(_)) => "records acknowledged",
                Event::Append(_, None) => "records of unknown outcome",
                Event::Look(..) => "reads of the end",
                Event::Refused(_) => "refusals",
            };
            report.count(System::Appends, what, 1);
        }
        report.add(System::Appends, found);
        Ok(())
    }
}

fn key(round: Round) -> String {
    format!("round-{}", round.number)
}

async fn client(mut caller: Caller, key: String) -> Vec<Seen> {
    let all: Vec<_> = caller.nodes.iter().map(|node| node.client.files()).collect();
    let mut history = Vec::new();
    while caller.rest(REST_MAX).await {
        let node = caller.any_node();
        // The client library would wait long for a machine without a node.
        if caller.nodes[node].check("/livez").await.is_err() {
            continue;
        }
        let (files, called) = (&*all[node], caller.now());
        let event = if caller.random.random_ratio(1, REQUESTS_PER_LOOK) {
            let read = timeout(ANSWER_TIMEOUT, read_end(files, &key, LOOK_BYTES)).await;
            let Ok(Ok((offset, bytes))) = read else { continue };
            Event::Look(offset, bytes)
        } else {
            let id = payload::fresh(caller.random.random_range(RECORD_BYTES));
            match timeout(ANSWER_TIMEOUT, append(files, &key, id)).await {
                Ok(Ok(appended)) => Event::Append(id, Some((appended.first, appended.offset))),
                Ok(Err(error @ FilesError::NoSpace { .. }))
                    if !caller.has_met(Cause::FullDisk, called) =>
                {
                    Event::Refused(error.to_string())
                }
                Ok(Err(_)) | Err(_) => Event::Append(id, None),
            }
        };
        history.push(Seen { called, returned: caller.now(), event });
    }
    history
}

async fn append(files: &dyn FileSystem, key: &str, id: u64) -> Result<Appended, FilesError> {
    let request = AppendRequest {
        bucket: BUCKET.to_owned(),
        key: key.to_owned(),
        lengths: vec![payload::length(id) as u64],
        options: CreateOptions::default(),
        offset: None,
    };
    files.append(request, payload::bytes(id)).await
}

/// Up to so many bytes at the end of a file, and where they begin. A file that is not there is empty.
async fn read_end(
    files: &dyn FileSystem,
    key: &str,
    bytes: u64,
) -> Result<(u64, Bytes), FilesError> {
    let reader = match files.open(BUCKET, key).await {
        Err(FilesError::NoSuchKey { .. }) => return Ok((0, Bytes::new())),
        opened => opened?,
    };
    let size = reader.info().size;
    let offset = size.saturating_sub(bytes);
    Ok((offset, reader.read_bytes(offset..size).await?))
}

/// Says what is wrong with a history, given the file as it is in the end.
fn judge(history: &[Seen], content: &[u8]) -> Vec<Violation> {
    let mut found = Findings::default();
    let mut places = find_records(content, &mut found);
    // For each request the size of the file when it happened, and when it was called and answered.
    let mut sizes: Vec<(u64, Nanos, Nanos)> = Vec::new();
    for &Seen { called, returned, ref event } in history {
        match event {
            Event::Append(id, answer) => {
                let place = places.remove(id);
                found.check(Guarantee::Durable, answer.is_none() || *answer == place, || {
                    format!("record {id} was acknowledged at {answer:?}, and is at {place:?}")
                });
                let returned = if answer.is_some() { returned } else { Nanos::MAX };
                let end = place.map(|(_, offset)| offset + payload::length(*id) as u64);
                sizes.extend(end.map(|end| (end, called, returned)));
            }
            Event::Look(offset, bytes) => {
                let is_same =
                    content.get(*offset as usize..).is_some_and(|it| it.starts_with(bytes));
                found.check(Guarantee::Replayable, is_same, || {
                    format!("a reader saw other bytes from {offset} on than the file has now")
                });
                sizes.push((offset + bytes.len() as u64, called, returned));
            }
            Event::Refused(said) => found.add(Guarantee::RefusedRightly, || said.clone()),
        }
    }
    for id in places.keys() {
        found.add(Guarantee::Caused, || format!("nobody appended record {id}"));
    }
    // From the end: nothing is called after the answer to something that saw a longer file.
    sizes.sort_unstable();
    let mut earliest = Nanos::MAX;
    for same in sizes.chunk_by(|one, other| one.0 == other.0).rev() {
        for (size, called, _) in same {
            found.check(Guarantee::RealTime, *called <= earliest, || {
                format!("a request saw {size} bytes after another one was answered with more")
            });
        }
        earliest = same.iter().map(|(_, _, returned)| *returned).fold(earliest, Nanos::min);
    }
    found.into_violations()
}

/// The number and the offset of each record of a file.
fn find_records(content: &[u8], found: &mut Findings) -> BTreeMap<u64, (u64, u64)> {
    let mut places = BTreeMap::new();
    let (mut number, mut offset) = (0, 0);
    while offset < content.len() {
        let Some(id) = payload::at_start(&content[offset..]) else {
            found.add(Guarantee::Caused, || format!("no whole record begins at byte {offset}"));
            break;
        };
        if let Some((first, _)) = places.insert(id, (number, offset as u64)) {
            found.add(Guarantee::ExecutedOnce, || {
                format!("records {first} and {number} are one append")
            });
        }
        (number, offset) = (number + 1, offset + payload::length(id));
    }
    places
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What is found when three appends of 10 bytes follow each other, the last without an answer, then
    /// a look at `looked` bytes, and the file has these of them.
    fn found(kept: &[usize], looked: usize) -> Vec<Guarantee> {
        let ids = [10; 3].map(payload::fresh);
        let bytes = |kept: &[usize]| -> Vec<u8> {
            kept.iter().flat_map(|place| payload::bytes(ids[*place])).collect()
        };
        let events = [
            Event::Append(ids[0], Some((0, 0))),
            Event::Append(ids[1], Some((1, 10))),
            Event::Append(ids[2], None),
            Event::Look(0, Bytes::from(bytes(&[0, 1, 2])).slice(..looked)),
        ];
        let seen = |(time, event)| Seen { called: 10 * time, returned: 10 * time + 5, event };
        let history: Vec<Seen> = (1_u64..).zip(events).map(seen).collect();
        judge(&history, &bytes(kept)).into_iter().map(|it| it.promise).collect()
    }

    #[test]
    fn an_append_without_an_answer_may_happen_late_or_never() {
        assert_eq!(found(&[0, 1, 2], 30), []);
        assert_eq!(found(&[0, 1, 2], 20), []);
        assert_eq!(found(&[0, 1], 20), []);
    }

    #[test]
    fn a_record_that_is_lost_moved_or_doubled_is_found() {
        assert!(found(&[0], 10).contains(&Guarantee::Durable));
        assert!(found(&[1, 0], 20).contains(&Guarantee::Durable));
        assert_eq!(found(&[0, 1, 2, 2], 20), [Guarantee::ExecutedOnce]);
    }

    #[test]
    fn a_reader_that_sees_too_little_or_what_is_lost_later_is_found() {
        assert_eq!(found(&[0, 1], 10), [Guarantee::RealTime]);
        assert_eq!(found(&[0, 1], 30), [Guarantee::Replayable]);
    }
}
