//! What a group of the namespace knows of the others (`docs/decisions/0053-namespace-groups.md`).
//!
//! The group `files` is the root: it has the record of every chunk, and a route for each bucket that lies in
//! another group. Every other group has the names of its buckets and nothing else.
//!
//! ```text
//! routes     in the root: which groups there are, and which of them has a bucket
//! summaries  in the root: which commands a group may have answered before a bucket left it
//! pins       a group's right to refer to a chunk
//! transfers  intents at the source and arrivals at the target: files or a bucket change their group
//! access     what a command touches: it waits for intents, and enters the journal of a move
//! export     pages of a bucket, for a transfer
//! import     those pages, into a hidden bucket
//! cut        transfers that an image meets half-way
//! ```
//!
//! The router in `onefold-files-client` sends these commands in the right order.

mod access;
mod cut;
mod export;
mod import;
mod pins;
mod routes;
mod set_aside;
mod summaries;
mod transfers;

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;
use onefold_files_api::settings::BucketSetting;
use onefold_files_api::{FilesError, Totals};
use onefold_table_core::{TableError, View};
use onefold_types::{ChunkId, GroupId};
use serde::{Deserialize, Serialize};

pub(super) use self::access::Access;
pub use self::access::Scope;
pub use self::cut::{finished, unfinished};
pub use self::export::{Cursor, Export, Item, Page, Selection};
pub use self::routes::{BucketSummary, Enrolled, FORMER_MS, Located, Route};
pub use self::summaries::SessionSummary;
pub use self::transfers::{Arrival, Arrived, Intent, IntentKind, Prepare, TransferId};
pub(super) use self::transfers::{INTERNAL, is_internal};
use super::accounts::LedgerStep;
use super::command::{Command, Reply};
use super::keys;
use super::pin::Pin;
use super::records::decode;
use super::state::{Applied, Change};

/// The group that has the chunks and the routes.
pub const ROOT: GroupId = GroupId::NAMESPACE;

/// A command that only a namespace of several groups has. The order of variants and fields is the format of
/// the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "fields are described with their variants")]
pub enum GroupCommand {
    /// Root: these groups exist, and take buckets or not.
    Enroll(Vec<(GroupId, bool)>),
    /// Root: a bucket is in `group` now, if its route still has this generation.
    Point { bucket: String, generation: u64, group: GroupId },
    /// Root: these routes forget the groups that their buckets left long ago.
    ExpireRoutes(Vec<String>),
    /// Root: these groups are lost for good, with their buckets.
    Dismiss(Vec<GroupId>),
    /// A disaster has left each group as of another moment. The root collects no chunk until `Recovered`.
    Recover,
    /// Root: routes and pins agree with the groups again.
    Recovered,

    /// Root: keeps these chunks for a group, each at least up to an end.
    Pin { group: GroupId, chunks: Vec<(ChunkId, u64)> },
    /// Files may refer to these chunks.
    EnterPins(Vec<Pin>),
    /// A chunk is being sealed: answers the end of what files refer to, which grows no more under this pin.
    ClosePin { chunk: ChunkId, number: u64 },
    /// Root: what `ClosePin` has answered.
    BoundPin { chunk: ChunkId, group: GroupId, end: u64 },
    /// Answers those of these pins that were never entered, and now never will be.
    DisownPins(Vec<(ChunkId, u64)>),
    /// Root: a group needs these chunks no more, unless it has pinned them again since these numbers.
    Unpin { group: GroupId, pins: Vec<(ChunkId, u64)> },

    /// Target: begins a transfer from `source`, and answers its number.
    Open { source: GroupId, is_move: bool },
    /// Source: holds something of a bucket for a transfer.
    Prepare { id: TransferId, bucket: String, what: Prepare },
    /// Root: creates a bucket that is frozen for its move.
    Create { id: TransferId, bucket: String, settings: Vec<(BucketSetting, Bytes)> },
    /// Source: what is held is neither changed nor read until `Finish`.
    Freeze(TransferId),
    /// Target: takes in items, and answers how many. The source is frozen if it `is_urgent`.
    Import { number: u64, items: Vec<Item>, is_urgent: bool },
    /// Target: carries out a command whose source is what was imported, and these items. Without a number they
    /// are all.
    Commit { number: Option<u64>, items: Vec<Item>, command: Box<Command> },
    /// Target: what was imported becomes a bucket, which holds `used` and whose route has this generation.
    Arrive { number: u64, bucket: String, generation: u64, used: Totals },
    /// Target: aborts a transfer unless it is committed, and answers it if it is.
    Resolve(u64),
    /// Source: removes what was transferred, or serves it again.
    Finish { id: TransferId, is_committed: bool },
    /// Target: the source has finished.
    Forget(u64),
    /// Gives up a bucket to which no route leads.
    Discard(String),
    /// Removes up to `limit` versions of buckets that were given up.
    Sweep { limit: u32 },

    /// Is declined, unless a command of its name was carried out: then it gets that one's answer.
    Probe,
    /// Answers an error, unless a command of its name was carried out. Declined if the group lacks `bucket`.
    Refuse { bucket: Option<String>, error: FilesError },

    /// Answers a summary of the group's sessions.
    Summarize,
    /// Root: a group's summary, taken after the root had given out the number `as_of`.
    KeepSummary { group: GroupId, as_of: u64, summary: SessionSummary },

    /// Changes the ledgers of these accounts. Of format level 4.
    UpdateLedgers(Vec<(String, LedgerStep)>),

    /// Gives another name to a bucket to which no route leads. Of format level 5.
    SetAside { bucket: String, name: String },
}

/// Why a group has not carried out a command or a read. Sessions do not keep it, so the command may come again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Declined {
    /// The group does not have this bucket, and another one may.
    Missing(String),
    /// A transfer holds what is needed; the text says which.
    Busy(String),
    /// The command's [chunks](Command::chunks) have to be pinned first.
    Unpinned,
    /// The quota of an account may have room, but other groups hold it. Of format level 4.
    NoAllowance {
        /// The owner of the bucket.
        account: String,
        /// The allowance that the command needs.
        growth: Totals,
    },
}

/// What a group has under way with others. Every command reads it, so it is one small row, and none while all of
/// it is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupState {
    /// Transfers that it is the source of.
    pub intents: Vec<Intent>,
    /// Transfers that it is the target of.
    pub arrivals: Vec<Arrival>,
    /// Pins up to this number may have been released, and are not entered any more.
    pub(super) pin_floor: u64,
    /// Of the root: a disaster may have left routes and pins that disagree with the groups.
    pub is_recovering: bool,
}

impl GroupState {
    pub(super) fn read(view: &dyn View) -> Result<Self, TableError> {
        view.get(keys::GROUP_STATE)?.map_or(Ok(Self::default()), |row| decode("group", &row))
    }

    /// Whether a bucket is on its way into or out of the group.
    pub fn has_move(&self) -> bool {
        self.intents.iter().any(Intent::is_move) || self.arrivals.iter().any(|it| it.is_move)
    }
}

impl Change<'_> {
    pub(super) fn dispatch_group(&mut self, command: GroupCommand) -> Applied<Reply> {
        use GroupCommand as C;
        match command {
            C::Enroll(groups) => self.enroll(groups)?,
            C::Point { bucket, generation, group } => self.point(&bucket, generation, group)?,
            C::ExpireRoutes(buckets) => self.expire_routes(&buckets)?,
            C::Dismiss(lost) => self.dismiss(&lost)?,
            C::Recover => self.recover()?,
            C::Recovered => self.state.is_recovering = false,
            C::Pin { group, chunks } => {
                return self.chunks().pin(group, &chunks).map(Reply::Pinned);
            }
            C::EnterPins(pins) => self.chunks().enter_pins(pins)?,
            C::ClosePin { chunk, number } => {
                return self.chunks().close_pin(chunk, number).map(Reply::Number);
            }
            C::BoundPin { chunk, group, end } => self.chunks().bound_pin(chunk, group, end)?,
            C::DisownPins(pins) => return self.chunks().disown_pins(pins).map(Reply::Unpinned),
            C::Unpin { group, pins } => self.chunks().unpin(group, &pins)?,
            C::Open { source, is_move } => return self.open(source, is_move).map(Reply::Number),
            C::Prepare { id, bucket, what } => self.prepare(id, bucket, what)?,
            C::Create { id, bucket, settings } => self.create_frozen(id, bucket, settings)?,
            C::Freeze(id) => self.freeze(id)?,
            C::Import { number, items, is_urgent } => {
                return self.import_page(number, items, is_urgent).map(Reply::Number);
            }
            C::Commit { number, items, command } => return self.commit(number, items, *command),
            C::Arrive { number, bucket, generation, used } => {
                self.arrive(number, bucket, generation, used)?;
            }
            C::Resolve(number) => return self.resolve(number).map(Reply::Resolved),
            C::Finish { id, is_committed } => self.finish(id, is_committed)?,
            C::Forget(number) => {
                self.state.arrivals.retain(|it| it.number != number || it.arrived.is_none());
            }
            C::Discard(_) | C::SetAside { .. } if self.state.has_move() => {
                return Err(Declined::Busy("a bucket is moving".into()).into());
            }
            C::Discard(bucket) => self.discard(&bucket)?,
            C::SetAside { bucket, name } => self.set_aside(&bucket, &name)?,
            C::Sweep { limit } => return self.sweep(limit).map(|more| Reply::Progress { more }),
            C::Probe => return Err(Declined::Busy(String::new()).into()),
            C::Refuse { error, .. } => return Err(error.into()),
            // Sessions are not in this key space; the state machine fills it in.
            C::Summarize => return Ok(Reply::Summary(None)),
            C::KeepSummary { group, as_of, summary } => self.keep_summary(group, as_of, summary)?,
            C::UpdateLedgers(steps) => self.accounting().update_ledgers(steps)?,
        }
        Ok(Reply::Done)
    }
}
