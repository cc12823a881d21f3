//! The names of events ("Event notification types and destinations", S3 user guide), and filters on them.

use alloc::string::String;
use alloc::vec::Vec;

use onefold_files_api::journal::{ChangeCause, ChangeKind, FileChange};
use serde::{Deserialize, Serialize};

/// Says that events are missing. Every receiver gets it, whatever it has asked for.
pub const GAP_EVENT: &str = "onefold:Gap";

/// Says that all keys with a prefix are gone. It is outside `s3:ObjectRemoved`, so that no receiver takes the prefix
/// for an object.
const FOLDER_REMOVED: &str = "onefold:FolderRemoved";

const PUT: &str = "s3:ObjectCreated:Put";
/// An upload by an HTML form.
pub const POST: &str = "s3:ObjectCreated:Post";
const COPY: &str = "s3:ObjectCreated:Copy";
const MULTIPART: &str = "s3:ObjectCreated:CompleteMultipartUpload";
const DELETE: &str = "s3:ObjectRemoved:Delete";
const MARKER: &str = "s3:ObjectRemoved:DeleteMarkerCreated";
const EXPIRED: &str = "s3:LifecycleExpiration:Delete";
const EXPIRED_MARKER: &str = "s3:LifecycleExpiration:DeleteMarkerCreated";
const TAGS_PUT: &str = "s3:ObjectTagging:Put";
const TAGS_DELETED: &str = "s3:ObjectTagging:Delete";
const ACL: &str = "s3:ObjectAcl:Put";
const AWS_NAMES: [&str; 11] = [
    PUT,
    POST,
    COPY,
    MULTIPART,
    DELETE,
    MARKER,
    EXPIRED,
    EXPIRED_MARKER,
    TAGS_PUT,
    TAGS_DELETED,
    ACL,
];

const MINIO_TAGS_PUT: &str = "s3:ObjectCreated:PutTagging";
const MINIO_TAGS_DELETED: &str = "s3:ObjectCreated:DeleteTagging";
const MINIO_RETENTION: &str = "s3:ObjectCreated:PutRetention";
const MINIO_LEGAL_HOLD: &str = "s3:ObjectCreated:PutLegalHold";
const MINIO_NAMES: [&str; 4] =
    [MINIO_TAGS_PUT, MINIO_TAGS_DELETED, MINIO_RETENTION, MINIO_LEGAL_HOLD];

/// How the names of the events begin that S3 or MinIO have, and Onefold does not.
const NEVER_SENT: [&str; 12] = [
    "s3:BucketCreated",
    "s3:BucketRemoved",
    "s3:IntelligentTiering",
    "s3:LifecycleDelMarkerExpiration:",
    "s3:LifecycleTransition",
    "s3:ObjectAccessed:",
    "s3:ObjectRemoved:NoOP",
    "s3:ObjectRestore:",
    "s3:ObjectTransition:",
    "s3:ReducedRedundancyLostObject",
    "s3:Replication:",
    "s3:Scanner:",
];

/// Whose names and records a receiver expects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Dialect {
    /// Amazon S3's.
    Aws,
    /// MinIO's, in which a change of tags is a creation and an expiry is a removal. S3's names work too.
    #[default]
    Minio,
}

/// Whether a name, or a pattern such as `s3:ObjectCreated:*`, stands for any event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Support {
    /// It does.
    Sent,
    /// Only in other stores.
    NeverSent,
    /// It is probably misspelt.
    Unknown,
}

impl Dialect {
    /// Judges a name or a pattern.
    pub fn support(self, pattern: &str) -> Support {
        let matches_any = |names: &[&str]| names.iter().any(|name| matches(pattern, name));
        if matches_any(&AWS_NAMES) || self == Self::Minio && matches_any(&MINIO_NAMES) {
            Support::Sent
        } else if NEVER_SENT.iter().any(|start| pattern.starts_with(start)) {
            Support::NeverSent
        } else {
            Support::Unknown
        }
    }
}

fn matches(pattern: &str, name: &str) -> bool {
    match pattern.strip_suffix(":*") {
        Some(wanted) => name.rsplit_once(':').is_some_and(|(family, _)| family == wanted),
        None => pattern == name,
    }
}

fn aws_name(change: &FileChange) -> Option<&'static str> {
    Some(match (change.kind, change.cause) {
        (ChangeKind::Created, ChangeCause::Copy | ChangeCause::Rename) => COPY,
        (ChangeKind::Created, ChangeCause::Multipart) => MULTIPART,
        (ChangeKind::Created, _) if change.details.is_form_upload => POST,
        (ChangeKind::Created, _) => PUT,
        (ChangeKind::Deleted | ChangeKind::VersionDeleted, ChangeCause::Expiry) => EXPIRED,
        (ChangeKind::Deleted | ChangeKind::VersionDeleted, _) => DELETE,
        (ChangeKind::MarkerCreated, ChangeCause::Expiry) => EXPIRED_MARKER,
        (ChangeKind::MarkerCreated, _) => MARKER,
        (ChangeKind::Metadata, ChangeCause::TagsPut) => TAGS_PUT,
        (ChangeKind::Metadata, ChangeCause::TagsDeleted) => TAGS_DELETED,
        (ChangeKind::Metadata, ChangeCause::Acl) => ACL,
        _ => return None,
    })
}

/// Only where it can differ from S3's.
fn minio_name(change: &FileChange) -> Option<&'static str> {
    Some(match (change.kind, change.cause) {
        (ChangeKind::Deleted | ChangeKind::VersionDeleted, _) => DELETE,
        (ChangeKind::MarkerCreated, _) => MARKER,
        (ChangeKind::Metadata, ChangeCause::TagsPut) => MINIO_TAGS_PUT,
        (ChangeKind::Metadata, ChangeCause::TagsDeleted) => MINIO_TAGS_DELETED,
        (ChangeKind::Metadata, ChangeCause::Retention) => MINIO_RETENTION,
        (ChangeKind::Metadata, ChangeCause::LegalHold) => MINIO_LEGAL_HOLD,
        _ => return None,
    })
}

/// A change, as one receiver is told of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// Such as `s3:ObjectCreated:Put`.
    pub name: &'static str,
    /// The id of the rule that selected it; may be empty.
    pub rule_id: String,
    /// The form of its record.
    pub dialect: Dialect,
    /// What has happened.
    pub change: FileChange,
}

/// Which changes a rule or a listener wants.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Filter {
    /// What the names mean.
    pub dialect: Dialect,
    /// Names and patterns of events.
    pub events: Vec<String>,
    /// What keys start with.
    pub prefix: String,
    /// What keys end with.
    pub suffix: String,
    /// Whether `s3:ObjectCreated:Put` leaves out uploads by forms. The rules that release 0.4.0 has stored could name
    /// no other event for those, and go on getting them.
    pub knows_post: bool,
}

impl Filter {
    /// The event for a change, if it is wanted.
    pub fn select(&self, change: &FileChange) -> Option<Event> {
        let mut key = &change.key;
        let name = if change.kind == ChangeKind::FolderDeleted {
            if self.prefix.starts_with(key) {
                key = &self.prefix;
            }
            self.wants(DELETE).then_some(FOLDER_REMOVED)?
        } else {
            self.wanted_name(change).filter(|_| key.ends_with(&self.suffix))?
        };
        if !key.starts_with(&self.prefix) {
            return None;
        }
        let mut change = change.clone();
        change.key.clone_from(key);
        Some(Event { name, rule_id: String::new(), dialect: self.dialect, change })
    }

    /// Whether MinIO would take its prefix or suffix for a pattern. Here they are literal.
    pub fn has_wildcard(&self) -> bool {
        self.dialect == Dialect::Minio && (self.prefix.contains('*') || self.suffix.contains('*'))
    }

    fn wanted_name(&self, change: &FileChange) -> Option<&'static str> {
        if change.details.is_replaced {
            return None;
        }
        let of_aws =
            aws_name(change).map(|name| if name == POST && !self.knows_post { PUT } else { name });
        let of_minio = minio_name(change).filter(|_| self.dialect == Dialect::Minio);
        of_aws.into_iter().chain(of_minio).find(|name| self.wants(name))
    }

    fn wants(&self, name: &str) -> bool {
        self.events.iter().any(|pattern| matches(pattern, name))
    }
}

#[cfg(test)]
mod tests {
    use onefold_files_api::journal::ChangeCursor;

    use super::*;

    fn filter(dialect: Dialect) -> Filter {
        let events = ["s3:ObjectCreated:*", "s3:ObjectRemoved:*"].map(String::from).into();
        Filter { dialect, events, prefix: "in/a".into(), suffix: ".jpg".into(), knows_post: true }
    }

    fn change(kind: ChangeKind, key: &str) -> FileChange {
        FileChange::new(ChangeCursor::new(1, 1), kind, key.into())
    }

    #[test]
    fn the_dialects_differ_on_tags_and_expiry() {
        for (kind, cause, of_aws, of_minio) in [
            (ChangeKind::Created, ChangeCause::Rename, Some(COPY), Some(COPY)),
            (ChangeKind::Created, ChangeCause::Mount, Some(PUT), Some(PUT)),
            (ChangeKind::Written, ChangeCause::Mount, None, None),
            (ChangeKind::Deleted, ChangeCause::Expiry, None, Some(DELETE)),
            (ChangeKind::Metadata, ChangeCause::TagsPut, None, Some(MINIO_TAGS_PUT)),
        ] {
            let mut change = change(kind, "in/a.jpg");
            change.cause = cause;
            let name = |dialect| filter(dialect).select(&change).map(|event| event.name);
            assert_eq!([name(Dialect::Aws), name(Dialect::Minio)], [of_aws, of_minio]);
        }
    }

    #[test]
    fn a_form_upload_is_a_post_except_for_rules_that_could_not_name_that() {
        let mut upload = change(ChangeKind::Created, "in/a.jpg");
        upload.details.is_form_upload = true;
        let name = |wanted: &str, knows_post| {
            let filter = Filter { events: [wanted.into()].into(), knows_post, ..Filter::default() };
            filter.select(&upload).map(|event| event.name)
        };
        assert_eq!(name(POST, true), Some(POST));
        assert_eq!(name(PUT, true), None);
        assert_eq!(name(PUT, false), Some(PUT));
    }

    #[test]
    fn a_version_that_gives_way_to_another_is_no_removal() {
        let mut deletion = change(ChangeKind::VersionDeleted, "in/a.jpg");
        assert!(filter(Dialect::Minio).select(&deletion).is_some());
        deletion.details.is_replaced = true;
        assert_eq!(filter(Dialect::Minio).select(&deletion), None);
    }

    #[test]
    fn a_removed_folder_is_told_if_it_can_have_held_a_wanted_key() {
        let told = |folder| {
            let event = filter(Dialect::Aws).select(&change(ChangeKind::FolderDeleted, folder));
            event.map(|event| event.change.key)
        };
        assert_eq!(told("in/").as_deref(), Some("in/a"));
        assert_eq!(told("in/a/b/").as_deref(), Some("in/a/b/"));
        assert_eq!(told("in/b/"), None);
    }
}
