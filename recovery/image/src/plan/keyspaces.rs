//! The steps for a keyspace: the revisions that the target lacks, or if its history is another one, all.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use onefold_admin::NewKeyspace;
use onefold_kv::limits::LOADED_REVISION_MAX;
use onefold_kv::{KeyValue, LeaseId, Line, LoadStep, StoreEntry, StoreHead};
use onefold_types::Revision;
use xxhash_rust::xxh3::xxh3_64;

use super::Plan;
use crate::etcd_users::Accounts;
use crate::loader::STEP_BYTES;
use crate::pages::Entries;
use crate::{ImageError, KeyspaceImage, Part, Sink, Source, Step};

/// The seconds of a lease that ended between the revision that is loaded and the image.
const ENDED_LEASE_SECONDS: i64 = 60;

/// Accounts and leases that one step removes.
const FORGOTTEN_MAX: usize = 128;

/// What a keyspace of the target shall be.
pub(crate) struct Wanted {
    /// The name in the source.
    from: String,
    pub(crate) keyspace: KeyspaceImage,
    /// Records of later revisions are left out.
    until: Option<Revision>,
    /// The users and roles that it gets in place of the source's.
    pub(crate) accounts: Option<Accounts>,
}

impl Wanted {
    /// As the source has it.
    pub(crate) fn same(keyspace: &KeyspaceImage) -> Self {
        let from = keyspace.name.clone();
        Self { from, keyspace: keyspace.clone(), until: None, accounts: None }
    }

    /// As it was at a revision.
    pub(crate) fn rewind(&mut self, revision: Revision) -> Result<(), ImageError> {
        let head = &mut self.keyspace.head;
        let oldest = head.compacted.max(Revision(1));
        if !(oldest..=head.revision).contains(&revision) {
            return Err(ImageError::Refused(format!(
                "the backup has {:?} from revision {oldest} to {}, and not {revision}; choose one of those, or \
                 another backup",
                self.from, head.revision
            )));
        }
        (head.revision, self.until) = (revision, Some(revision));
        Ok(())
    }

    /// So many revisions later, with none before readable.
    pub(crate) fn bump(&mut self, by: u64) -> Result<(), ImageError> {
        let head = &mut self.keyspace.head;
        let none = || ImageError::Refused("there is no such revision; bump by less".to_owned());
        let bumped = head.revision.get().checked_add(by);
        let bumped = bumped.filter(|it| *it <= LOADED_REVISION_MAX.get()).ok_or_else(none)?;
        // No store has written this history.
        let origin = [head.line.unwrap_or_default(), head.revision.get(), by];
        head.line = Some(xxh3_64(origin.map(u64::to_le_bytes).as_flattened()));
        (head.revision, head.compacted, head.parent) = (Revision(bumped), Revision(bumped), None);
        Ok(())
    }

    fn line(&self) -> Line {
        self.keyspace.head.line.unwrap_or_default()
    }

    fn step(&self, step: LoadStep) -> Step {
        Step::Keys(self.keyspace.name.clone(), step)
    }
}

/// Whether a store has the beginning of the wanted history, and the rest of that can still be read.
fn goes_on(has: &StoreHead, wanted: &StoreHead) -> bool {
    let is_parent =
        wanted.parent.is_some_and(|(line, until)| has.line == Some(line) && has.revision <= until);
    let is_readable =
        has.revision > Revision(1) && (wanted.compacted..wanted.revision).contains(&has.revision);
    !has.is_filling
        && (has.line == wanted.line || is_parent)
        && (has.revision == wanted.revision || is_readable)
}

impl Plan<'_> {
    /// The keyspace in the target, if that can go on from what it has.
    fn begun(&self, wanted: &Wanted) -> Option<&StoreHead> {
        let has = self.target.manifest().keyspace(&wanted.keyspace.name);
        has.map(|it| &it.head).filter(|has| goes_on(has, &wanted.keyspace.head))
    }

    pub(crate) async fn begin_keyspace(
        &self,
        wanted: &Wanted,
        sink: &mut dyn Sink,
    ) -> Result<(), ImageError> {
        let KeyspaceImage { name, port, limits, head } = &wanted.keyspace;
        let has = self.target.manifest().keyspace(name);
        if has.is_none_or(|has| has.limits != *limits) {
            sink.push(Step::Keyspace(NewKeyspace {
                name: name.clone(),
                port: *port,
                limits: *limits,
            }))
            .await?;
        }
        if has.is_none_or(|has| !has.head.is_closed) {
            sink.push(Step::close(name, self.reason)).await?;
        }
        let stays_unfilled = head.is_filling && has.is_some_and(|has| has.head.is_filling);
        if !stays_unfilled && (head.is_filling || self.begun(wanted).is_none()) {
            let (line, revision, compacted) = (wanted.line(), head.revision, head.compacted);
            sink.push(wanted.step(LoadStep::Begin { line, revision, compacted })).await?;
        }
        Ok(())
    }

    pub(crate) async fn fill_keyspace(
        &self,
        wanted: &Wanted,
        sink: &mut dyn Sink,
    ) -> Result<(), ImageError> {
        let (head, begun) = (&wanted.keyspace.head, self.begun(wanted));
        // The source has nothing of a keyspace that is being filled. Left unfinished, the copy never passes for empty.
        if head.is_filling {
            return Ok(());
        }
        let state = |head: &StoreHead| (head.line, head.revision, head.digest);
        let is_filled =
            |has: &StoreHead| state(has) == state(head) && has.compacted >= head.compacted;
        if wanted.accounts.is_none() && begun.is_some_and(is_filled) {
            return Ok(());
        }
        let mut has = self.others(wanted, begun.is_some()).await?;
        let (part, since) = (Part::Keyspace(wanted.from.clone()), begun.map(|has| has.revision));
        let pages =
            since.map_or_else(|| self.source.pages(&part), |it| self.source.pages_since(&part, it));
        let mut entries = Entries::<StoreEntry>::new(Some(pages));
        let (mut batch, mut leases) = (Batch::default(), BTreeSet::new());
        let mut own_accounts = wanted.accounts.clone().unwrap_or_default();
        loop {
            let entry = if let Some((key, value)) = own_accounts.pop_first() {
                StoreEntry::Account(key, value)
            } else {
                match entries.take().await? {
                    Some(StoreEntry::Account(..)) if wanted.accounts.is_some() => continue,
                    Some(entry) => entry,
                    None => break,
                }
            };
            let is_new = match &entry {
                StoreEntry::Account(key, value) => has.accounts.remove(key).as_ref() != Some(value),
                StoreEntry::Lease(id, seconds) => {
                    leases.extend(wanted.until.map(|_| *id));
                    has.leases.remove(id) != Some(*seconds)
                }
                StoreEntry::Settled(_) => since.is_none(),
                StoreEntry::Record(it)
                    if wanted.until.is_some_and(|until| it.kv.mod_revision > until) =>
                {
                    break;
                }
                StoreEntry::Record(it) => since.is_none_or(|since| it.kv.mod_revision > since),
            };
            if let Some(&KeyValue { lease, .. }) =
                version(&entry).filter(|_| wanted.until.is_some())
                && lease.is_some()
                && leases.insert(lease)
                && has.leases.remove(&lease).is_none()
            {
                // Its keys would stay for ever.
                batch.entries.push(StoreEntry::Lease(lease, ENDED_LEASE_SECONDS));
            }
            if is_new && let Some((entries, whole_until)) = batch.push(entry) {
                sink.push(wanted.step(LoadStep::Entries {
                    line: wanted.line(),
                    entries,
                    whole_until,
                }))
                .await?;
            }
        }
        let (line, revision, compacted) = (wanted.line(), head.revision, head.compacted);
        if !batch.entries.is_empty() {
            let entries = batch.entries;
            sink.push(wanted.step(LoadStep::Entries { line, entries, whole_until: revision }))
                .await?;
        }
        let accounts = has.accounts.into_keys().map(|key| StoreEntry::Account(key, Bytes::new()));
        let gone: Vec<_> =
            accounts.chain(has.leases.into_keys().map(|id| StoreEntry::Lease(id, 0))).collect();
        for places in gone.chunks(FORGOTTEN_MAX) {
            sink.push(wanted.step(LoadStep::Forget(places.to_vec()))).await?;
        }
        sink.push(wanted.step(LoadStep::End { line, revision, compacted })).await
    }

    /// What the target's keyspace has beside keys.
    async fn others(&self, wanted: &Wanted, keeps_leases: bool) -> Result<Others, ImageError> {
        let has =
            self.target.manifest().keyspace(&wanted.keyspace.name).filter(|it| it.head.digest != 0);
        let pages = has
            .map(|it| self.target.pages_since(&Part::Keyspace(it.name.clone()), it.head.revision));
        let (mut entries, mut others) = (Entries::new(pages), Others::default());
        while let Some(entry) = entries.take().await? {
            match entry {
                StoreEntry::Account(key, value) => drop(others.accounts.insert(key, value)),
                StoreEntry::Lease(id, seconds) if keeps_leases => {
                    others.leases.insert(id, seconds);
                }
                _ => {}
            }
        }
        Ok(others)
    }
}

#[derive(Default)]
struct Others {
    accounts: Accounts,
    leases: BTreeMap<LeaseId, i64>,
}

fn version(entry: &StoreEntry) -> Option<&KeyValue> {
    match entry {
        StoreEntry::Settled(kv) => Some(kv),
        StoreEntry::Record(record) => Some(&record.kv),
        StoreEntry::Account(..) | StoreEntry::Lease(..) => None,
    }
}

fn revision(entry: &StoreEntry) -> Option<Revision> {
    if let StoreEntry::Record(record) = entry { Some(record.kv.mod_revision) } else { None }
}

/// The entries of the next step. It ends where a revision does, if one does: until then a store answers nothing.
#[derive(Default)]
struct Batch {
    entries: Vec<StoreEntry>,
    bytes: usize,
}

impl Batch {
    /// Adds an entry. Gives those before it that fill a step, and up to which revision they are whole.
    fn push(&mut self, entry: StoreEntry) -> Option<(Vec<StoreEntry>, Revision)> {
        let mut full = None;
        if !self.entries.is_empty() && self.bytes + entry.size_bytes() > STEP_BYTES {
            let open = revision(&entry);
            let begun = self.entries.iter().position(|it| open.is_some() && revision(it) == open);
            let is_cut = begun.is_some_and(|begun| begun > 0) && entry.size_bytes() < STEP_BYTES;
            let rest =
                self.entries.split_off(begun.filter(|_| is_cut).unwrap_or(self.entries.len()));
            let whole_until = Revision(open.map_or(0, |it| it.get().saturating_sub(1)));
            full = Some((std::mem::replace(&mut self.entries, rest), whole_until));
            self.bytes = self.entries.iter().map(StoreEntry::size_bytes).sum();
        }
        self.bytes += entry.size_bytes();
        self.entries.push(entry);
        full
    }
}

#[cfg(test)]
mod tests {
    use onefold_kv::ImportRecord;

    use super::*;

    fn head(line: Line, revision: u64, compacted: u64) -> StoreHead {
        let (revision, compacted) = (Revision(revision), Revision(compacted));
        StoreHead { line: Some(line), revision, compacted, ..StoreHead::default() }
    }

    #[test]
    fn only_the_beginning_of_a_history_is_gone_on_from() {
        assert!(goes_on(&head(1, 5, 0), &head(1, 9, 5)));
        assert!(!goes_on(&head(1, 5, 0), &head(1, 9, 6)), "what it lacks is compacted");
        assert!(!goes_on(&head(1, 9, 0), &head(1, 5, 0)), "it is further");
        assert!(!goes_on(&head(2, 5, 0), &head(1, 5, 0)), "another store wrote it");
        let promoted = StoreHead { parent: Some((1, Revision(5))), ..head(2, 9, 0) };
        assert!(goes_on(&head(1, 5, 0), &promoted));
        assert!(
            !goes_on(&head(1, 6, 0), &promoted),
            "it took a write after the other site took over"
        );
    }

    #[test]
    fn a_step_ends_within_a_revision_only_if_that_fills_it() {
        let mut batch = Batch::default();
        let mut push = |revision| {
            let value = vec![0; STEP_BYTES / 4].into();
            let kv = KeyValue { mod_revision: Revision(revision), value, ..KeyValue::default() };
            let full =
                batch.push(StoreEntry::Record(ImportRecord { sub: 0, kv, is_deletion: false }));
            full.map(|(entries, whole_until)| (entries.len(), whole_until.get()))
        };
        let steps: Vec<_> = [2, 3, 3, 3, 3, 4].into_iter().filter_map(&mut push).collect();
        assert_eq!(steps, [(1, 2), (3, 2)]);
    }
}
