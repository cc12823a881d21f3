//! Commands as earlier releases know them, for as long as one of their nodes may have to read them.

use alloc::format;

use onefold_files_api::FilesError;
use onefold_files_api::settings::BucketSetting;

use crate::Command;

/// The refusal of what needs a higher format level than the cluster has.
pub fn not_yet(what: &str) -> FilesError {
    let reason = format!(
        "{what} is off, so that nodes can go back to the release before; when all are upgraded, run \
         `onefold upgrade finish`"
    );
    FilesError::Invalid { reason }
}

impl Command {
    /// What release 0.1.0 would have done in its place.
    ///
    /// # Errors
    /// `Invalid` for what it could not do.
    pub fn into_former(mut self) -> Result<Self, FilesError> {
        match &mut self {
            Self::Keeping(command) => {
                return core::mem::replace(&mut **command, Self::Settle).into_former();
            }
            Self::Exchange(path) => return Ok(Self::Restore { path: path.clone(), to: None }),
            Self::Replace { .. } => return Err(not_yet("replacing a folder in one step")),
            Self::CreateBucketWith { .. } => {
                return Err(not_yet("creating a bucket with ACLs or another owner"));
            }
            Self::SetSetting { setting: BucketSetting::Owner | BucketSetting::Grants, .. } => {
                return Err(not_yet("a bucket's ACL"));
            }
            Self::SetSetting { setting: BucketSetting::Encryption, .. } => {
                return Err(not_yet("a bucket's default encryption"));
            }
            Self::Rename { condition, .. } | Self::CompleteUpload { condition, .. } => {
                condition.make_former()
            }
            Self::PutFile { options, .. }
            | Self::CreateUpload { options, .. }
            | Self::Append { options, .. } => options.condition.make_former(),
            Self::Copy { options, .. } | Self::CopyVersion { options, .. } => {
                options.condition.make_former()
            }
            _ => false,
        };
        // A variant's number follows the format's. Whatever is added later is refused here unasked.
        if self.encode()[1] > LAST_FORMER {
            return Err(not_yet("this change of files"));
        }
        Ok(self)
    }
}

/// The number of `Command::Decision`.
const LAST_FORMER: u8 = 35;

#[cfg(test)]
mod tests {
    use alloc::boxed::Box;

    use onefold_files_api::{Condition, FilePath};
    use onefold_types::{Feature, Term};

    use super::*;

    #[test]
    fn a_setting_that_no_release_names_waits_for_its_level() {
        let create = |setting| Command::CreateBucketWith {
            bucket: "bucket".to_owned(),
            settings: vec![(BucketSetting::Cors, "".into()), (setting, "".into())],
        };
        let needed = |setting| create(setting).describe().needs.map(|(feature, _)| feature);
        assert_eq!(needed(BucketSetting::Encryption), None);
        assert_eq!(needed(BucketSetting::Storage), Some(Feature::FurtherSettings));
    }

    #[test]
    fn new_commands_become_old_ones_or_are_refused() {
        let path = || FilePath::new("bucket", "key").unwrap();
        let rename = |condition| Command::Rename { from: path(), to: path(), condition };
        let former = |condition| rename(condition).keeping().into_former();
        assert_eq!(former(Condition::InTree), Ok(rename(Condition::Always)));
        assert_eq!(former(Condition::IfAbsent), Ok(rename(Condition::IfAbsent)));
        assert!(Command::Replace { from: path(), to: path() }.into_former().is_err());
        let last = Command::Decision { term: Term::default(), command: Box::new(Command::Settle) };
        assert_eq!(last.encode()[1], LAST_FORMER);
        assert_eq!(last.clone().into_former(), Ok(last));
    }
}
