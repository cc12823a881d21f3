//! Which steps of a bucket fall away with a version that cannot be read.
//!
//! Versions are copied side by side, so the later steps of a key are planned before a failure is known.

use onefold_files::image::{LoadStep, Slot, StoredVersion};
use onefold_files::{Content, Version};
use onefold_types::Timestamp;

/// A step, or the news that one has fallen away.
pub(super) enum Planned {
    Step(Box<LoadStep>),
    /// The version in this slot is left out. `is_occupied` says that the target has an earlier one there.
    Omitted {
        slot: Slot,
        is_occupied: bool,
    },
}

/// Filters the steps of one bucket, in their order.
pub(super) struct Omissions {
    /// A number that no version of the source has.
    unused_number: u64,
    /// When the image was taken. A delete marker with an earlier date would make older versions expire sooner.
    taken: Timestamp,
    /// The slot that was left out last.
    slot: Option<Slot>,
    /// The last key whose latest version was left out, and what becomes of its older ones.
    key: Option<(String, OlderVersions)>,
}

#[derive(Clone, Copy)]
enum OlderVersions {
    /// The target has an earlier state of the file, which stays as a whole.
    Frozen,
    /// They need a delete marker above them, or one would pass for the file.
    Exposed,
    /// They have that marker.
    Covered,
}

impl Omissions {
    pub(super) fn new(last_number: u64, taken: Timestamp) -> Self {
        Self { unused_number: last_number.saturating_add(1), taken, slot: None, key: None }
    }

    /// The steps to take for what was planned next.
    pub(super) fn admit(&mut self, planned: Planned) -> Vec<LoadStep> {
        match planned {
            Planned::Step(step) => self.admit_step(*step),
            Planned::Omitted { slot, is_occupied } => {
                if slot.sequence.is_none() {
                    let older =
                        if is_occupied { OlderVersions::Frozen } else { OlderVersions::Exposed };
                    self.key = Some((slot.key.clone(), older));
                }
                self.slot = Some(slot);
                Vec::new()
            }
        }
    }

    fn admit_step(&mut self, step: LoadStep) -> Vec<LoadStep> {
        let slot = match &step {
            LoadStep::Put(_, version) => &version.slot,
            LoadStep::Records(_, records) => &records.slot,
            LoadStep::Drop(_, slot) => slot,
            _ => return vec![step],
        };
        if self.slot.as_ref() == Some(slot) {
            return Vec::new();
        }
        let Some((key, older)) = self.key.as_mut().filter(|(key, _)| *key == slot.key) else {
            return vec![step];
        };
        match (*older, &step) {
            (OlderVersions::Frozen, _) | (_, LoadStep::Drop(..)) => Vec::new(),
            (OlderVersions::Exposed, LoadStep::Put(bucket, _)) => {
                *older = OlderVersions::Covered;
                let marker = StoredVersion {
                    slot: Slot { key: key.clone(), sequence: Some(self.unused_number) },
                    version: Version::Number(self.unused_number),
                    modified: self.taken,
                    info: None,
                    content: Content::default(),
                    records: 0,
                };
                vec![
                    LoadStep::Numbers(self.unused_number),
                    LoadStep::Put(bucket.clone(), marker),
                    step,
                ]
            }
            _ => vec![step],
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TAKEN: Timestamp = Timestamp(7000);

    fn slot(key: &str, sequence: Option<u64>) -> Slot {
        Slot { key: key.to_owned(), sequence }
    }

    fn put(key: &str, number: u64) -> LoadStep {
        put_at(key, number, Timestamp::ZERO)
    }

    fn put_at(key: &str, number: u64, modified: Timestamp) -> LoadStep {
        let version = StoredVersion {
            slot: slot(key, Some(number)),
            version: Version::Number(number),
            modified,
            info: None,
            content: Content::default(),
            records: 0,
        };
        LoadStep::Put("docs".to_owned(), version)
    }

    fn steps_without_the_latest(is_occupied: bool) -> Vec<LoadStep> {
        let mut omissions = Omissions::new(8, TAKEN);
        let mut taken = omissions.admit(Planned::Omitted { slot: slot("a", None), is_occupied });
        let removal = LoadStep::Drop("docs".to_owned(), slot("a", Some(1)));
        for step in [put("a", 3), put("a", 2), removal, put("b", 4)] {
            taken.extend(omissions.admit(Planned::Step(step.into())));
        }
        taken
    }

    #[test]
    fn an_earlier_state_of_an_unreadable_file_stays_with_all_its_versions() {
        assert_eq!(steps_without_the_latest(true), [put("b", 4)]);
    }

    #[test]
    fn older_versions_come_back_below_one_delete_marker_of_the_images_time() {
        let expected =
            [LoadStep::Numbers(9), put_at("a", 9, TAKEN), put("a", 3), put("a", 2), put("b", 4)];
        assert_eq!(steps_without_the_latest(false), expected);
    }
}
