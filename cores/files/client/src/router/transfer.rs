//! A copy, rename, replacement or snapshot whose source is in another group than its target.
//!
//! The source is imported into a hidden bucket of the target's group, which then carries out the user's command
//! from there. So both kinds of command have the same conditions, quotas, versions and errors.

use alloc::borrow::ToOwned;
use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

use onefold_files_api::request::{Request, Response};
use onefold_files_api::{BucketInfo, FilePath, FilesError, Totals};
use onefold_files_namespace::{
    Arrived, Command, Declined, Enrolled, Export, GroupCommand, Item, Lookup, Page, Prepare, ROOT,
    Reply, Scope, Selection, TransferId,
};
use onefold_replica_core::Consistency;
use onefold_types::{GroupId, SessionTag};

use super::pins::not_carried_out;
use super::{Router, Setback, Step};

/// A folder of more files is not copied if the target's bucket is smaller, and can move instead.
const COPIED_FILES_MAX: u64 = 10_000;

/// The groups of source and target.
type Ends = (GroupId, GroupId);

fn source_of(command: &Command) -> Option<(&FilePath, &FilePath, Prepare)> {
    let key = |from: &FilePath| from.key().to_owned();
    Some(match command.operation() {
        Command::Rename { from, to, .. } => (from, to, Prepare::Rename(key(from))),
        Command::Replace { from, to } => (from, to, Prepare::Replace(key(from))),
        Command::Copy { from, to, .. } => (from, to, Prepare::Copy(key(from), None)),
        Command::CopyVersion { from, version, to, .. } => {
            (from, to, Prepare::Copy(key(from), *version))
        }
        Command::Snapshot { from, to } => (from, to, Prepare::Snapshot(key(from))),
        other => {
            assert!(other.describe().ends.is_none(), "an operation with two ends has a transfer");
            return None;
        }
    })
}

impl Router<'_> {
    /// One attempt at a command. While `may_gather`, the target's bucket may move to the source instead.
    pub(super) async fn transfer(
        self,
        command: &Command,
        ends: Ends,
        tag: SessionTag,
        may_gather: &mut bool,
    ) -> Step<Reply> {
        let (from, to, what) = source_of(command).expect("only such commands have a source");
        let is_folder = from.is_directory() && !matches!(what, Prepare::Copy(..));
        if is_folder && core::mem::take(may_gather) && self.gather(from, to).await == Ok(true) {
            return Err(Setback::Declined(Declined::Busy("the target has moved".to_owned())));
        }
        let mut id = None;
        let outcome = match self.stage(from, what, ends, &mut id).await {
            Ok(items) => {
                let (number, command) = (id.map(|id| id.number), Box::new(command.clone()));
                self.send(
                    ends.1,
                    &GroupCommand::Commit { number, items, command }.into(),
                    Some(tag),
                )
                .await
            }
            Err(Setback::Failed(error)) => self.refuse(to.bucket(), ends.1, error, tag).await,
            Err(declined) => Err(declined),
        };
        // The answer may be that of an earlier attempt, so only the target knows what became of this one.
        if let Some(id) = id
            && let Err(error) = self.conclude(ends.0, id).await
        {
            self.0.info(format_args!("a transfer is left to its groups id={id:?} error={error}"));
        }
        outcome
    }

    /// Moves the target's bucket to the source's group if that is much less work, as it is for the snapshot of a
    /// bucket. Says whether it has.
    async fn gather(self, from: &FilePath, to: &FilePath) -> Result<bool, FilesError> {
        let ask = async |request| {
            Response::try_from(
                self.look_up(Lookup::Request(request), Consistency::Linearizable).await?,
            )
        };
        let folder: Totals = ask(Request::Totals(from.clone())).await?.try_into()?;
        let target: BucketInfo =
            ask(Request::HeadBucket { bucket: to.bucket().to_owned() }).await?.try_into()?;
        let is_less = to.is_bucket() && target.used.files == 0
            || folder.files > COPIED_FILES_MAX.max(target.used.files);
        if is_less {
            self.move_bucket(to.bucket(), self.group_of(from.bucket())).await?;
        }
        Ok(is_less)
    }

    /// Brings the source to the target's group, but for the items that it answers. Sets `id` once a transfer is
    /// open; a copy that fits into one page needs none.
    async fn stage(
        self,
        from: &FilePath,
        what: Prepare,
        (source, target): Ends,
        id: &mut Option<TransferId>,
    ) -> Step<Vec<Item>> {
        let export = |bucket: String, scope, selection| Export {
            bucket,
            scopes: vec![scope],
            selection,
            cursor: Default::default(),
        };
        let bucket = from.bucket().to_owned();
        if let Prepare::Copy(key, version) = &what {
            let whole =
                export(bucket.clone(), Scope::Key(key.clone()), Selection::Version(*version));
            if let Page { items, next: None } = self.try_read(source, Lookup::Export(whole)).await?
            {
                return Ok(items);
            }
        }
        let number = self.number(target, GroupCommand::Open { source, is_move: false }).await?;
        let id = *id.insert(TransferId { target, number });
        let is_taken = matches!(what, Prepare::Rename(_) | Prepare::Replace(_));
        self.step(source, GroupCommand::Prepare { id, bucket: bucket.clone(), what }).await?;
        let export = match is_taken {
            true => export(bucket, Scope::of(from.key()), Selection::Latest),
            false => export(id.fork(), Scope::Prefix(String::new()), Selection::Latest),
        };
        let last = self.copy_but_last(source, id, export, true).await?;
        if is_taken && from.is_directory() {
            self.step(source, GroupCommand::Freeze(id)).await?;
        }
        Ok(last)
    }

    /// Imports all pages of an export but the last, and answers the items of that.
    pub(super) async fn copy_but_last(
        self,
        source: GroupId,
        id: TransferId,
        mut export: Export,
        is_urgent: bool,
    ) -> Step<Vec<Item>> {
        loop {
            let Page { items, next } =
                self.try_read(source, Lookup::Export(export.clone())).await?;
            let Some(next) = next else { return Ok(items) };
            self.import(id, items, is_urgent).await?;
            export.cursor = next;
        }
    }

    pub(super) async fn import(
        self,
        id: TransferId,
        mut items: Vec<Item>,
        is_urgent: bool,
    ) -> Step<()> {
        loop {
            let import =
                GroupCommand::Import { number: id.number, items: items.clone(), is_urgent };
            items.drain(..self.number(id.target, import).await? as usize);
            if items.is_empty() {
                return Ok(());
            }
        }
    }

    /// The source has refused. That may be because an earlier attempt has taken it, so the target's group has the
    /// last word.
    async fn refuse(
        self,
        bucket: &str,
        target: GroupId,
        error: FilesError,
        tag: SessionTag,
    ) -> Step<Reply> {
        let error = not_carried_out(error);
        if error.is_retryable() {
            return Err(error.into());
        }
        let refuse = GroupCommand::Refuse { bucket: Some(bucket.to_owned()), error };
        self.send(target, &refuse.into(), Some(tag)).await
    }

    /// Ends a transfer: aborts it unless the target has committed, and tells the source. Anybody may, any number
    /// of times. Says whether it was committed, unless somebody else has ended it.
    pub(super) async fn conclude(
        self,
        source: GroupId,
        id: TransferId,
    ) -> Result<bool, FilesError> {
        let arrived = match self.step(id.target, GroupCommand::Resolve(id.number)).await? {
            Reply::Resolved(arrived) => arrived,
            other => return Err(other.unexpected()),
        };
        let is_committed = arrived.is_some();
        // The route changes before the source lets go; the root does both in one command.
        if let Some(Arrived::Bucket(bucket, generation)) = arrived.filter(|_| source != ROOT) {
            self.step(ROOT, GroupCommand::Point { bucket, generation, group: id.target }).await?;
        }
        self.step(source, GroupCommand::Finish { id, is_committed }).await?;
        if is_committed {
            self.step(id.target, GroupCommand::Forget(id.number)).await?;
        }
        Ok(is_committed)
    }

    /// Whether a group is still part of the namespace: a disaster may have taken it.
    pub(super) async fn exists(self, group: GroupId) -> Result<bool, FilesError> {
        let has_it = |groups: Vec<Enrolled>| groups.iter().any(|it| it.group == group);
        Ok(group == ROOT || has_it(self.read(ROOT, Lookup::Groups).await?))
    }
}
