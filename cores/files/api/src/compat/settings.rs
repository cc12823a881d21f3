//! The settings of buckets as the releases name and number them.

use alloc::format;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::FilesError;
use crate::settings::BucketSetting;
use crate::storage::Storage;

/// What a bucket can be told besides versioning. The namespace keeps each as the bytes that it was
/// given.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Setting {
    /// Tags of the bucket.
    Tagging,
    /// Which web pages may use it.
    Cors,
    /// What expires when.
    Lifecycle,
    /// That versions can be locked, and for how long new ones are. A bucket that has it keeps its
    /// versioning enabled.
    ObjectLock,
    /// Who may do what with it.
    Policy,
    /// Whether it can be open to anybody.
    PublicAccess,
    /// Whether it owns its objects.
    Ownership,
    /// Whose it is, if not the first account's.
    Owner,
    /// Whom its access control list lets in.
    Grants,
    /// That new files are encrypted unasked.
    Encryption,
}

impl From<Setting> for BucketSetting {
    fn from(setting: Setting) -> Self {
        match setting {
            Setting::Tagging => Self::Tagging,
            Setting::Cors => Self::Cors,
            Setting::Lifecycle => Self::Lifecycle,
            Setting::ObjectLock => Self::ObjectLock,
            Setting::Policy => Self::Policy,
            Setting::PublicAccess => Self::PublicAccess,
            Setting::Ownership => Self::Ownership,
            Setting::Owner => Self::Owner,
            Setting::Grants => Self::Grants,
            Setting::Encryption => Self::Encryption,
        }
    }
}

impl TryFrom<BucketSetting> for Setting {
    type Error = FilesError;

    fn try_from(setting: BucketSetting) -> Result<Self, FilesError> {
        match setting {
            BucketSetting::Tagging => Ok(Self::Tagging),
            BucketSetting::Cors => Ok(Self::Cors),
            BucketSetting::Lifecycle => Ok(Self::Lifecycle),
            BucketSetting::ObjectLock => Ok(Self::ObjectLock),
            BucketSetting::Policy => Ok(Self::Policy),
            BucketSetting::PublicAccess => Ok(Self::PublicAccess),
            BucketSetting::Ownership => Ok(Self::Ownership),
            BucketSetting::Owner => Ok(Self::Owner),
            BucketSetting::Grants => Ok(Self::Grants),
            BucketSetting::Encryption => Ok(Self::Encryption),
            other => {
                let reason = format!("this file system does not have the setting {other:?}");
                Err(FilesError::Invalid { reason })
            }
        }
    }
}

impl BucketSetting {
    /// Its number in the table and in images. That is its place among the variants, except for three that had
    /// their numbers before they had a variant.
    pub const fn number(self) -> u8 {
        match self {
            Self::Storage => 128,
            Self::TopDirectory => 129,
            Self::Guards => 130,
            other => other as u8,
        }
    }
}

impl Storage {
    /// That of a bucket whose image has these settings. Copies if it has none, or one that is damaged.
    pub fn among(settings: &[(u8, Bytes)]) -> Self {
        let own = settings.iter().find(|(number, _)| *number == BucketSetting::Storage.number());
        own.and_then(|(_, value)| Self::from_setting(value).ok()).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_keep_their_numbers_and_their_bytes_in_commands() {
        let released = [
            Setting::Tagging,
            Setting::Cors,
            Setting::Lifecycle,
            Setting::ObjectLock,
            Setting::Policy,
            Setting::PublicAccess,
            Setting::Ownership,
            Setting::Owner,
            Setting::Grants,
            Setting::Encryption,
        ];
        for (number, setting) in (0_u8..).zip(released) {
            let inside = BucketSetting::from(setting);
            assert_eq!(inside.number(), number);
            assert_eq!(inside.feature(), None);
            assert_eq!(postcard::to_allocvec(&inside).unwrap(), [number]);
            assert_eq!(postcard::to_allocvec(&setting).unwrap(), [number]);
            assert_eq!(Setting::try_from(inside), Ok(setting));
        }
        let further = [BucketSetting::Storage, BucketSetting::TopDirectory, BucketSetting::Guards];
        assert_eq!(further.map(BucketSetting::number), [128, 129, 130]);
    }
}
