//! The fields of a file that S3 has actions of their own to read. Whoever may read a file sees them, unless a policy
//! denies that action.

use onefold_authz::{Actor, Context, Resource, forbids, s3};
use onefold_files::attributes::Field;
use onefold_files::{FileInfo, Response};

use crate::authorizer::BucketRules;

const READ_BY: [(Field, s3::Action); 4] = [
    (Field::Tags, s3::Action::GET_TAGS),
    (Field::Acl, s3::Action::GET_ACL),
    (Field::Retention, s3::Action::GET_RETENTION),
    (Field::LegalHold, s3::Action::GET_LEGAL_HOLD),
];

/// What one user is denied in one bucket.
pub(super) struct Withheld<'a> {
    pub(super) actor: Actor<'a>,
    pub(super) rules: &'a BucketRules,
    pub(super) bucket: &'a str,
}

impl Withheld<'_> {
    /// Whether a policy denies an action on a file, or on any below a prefix.
    pub(super) fn forbids(&self, action: s3::Action, resource: Resource<'_>) -> bool {
        let context = Context { s3: self.rules.context(), ..Context::default() };
        forbids(self.actor, action, resource, &context)
    }

    fn fields(&self, resource: Resource<'_>) -> Vec<Field> {
        let denied = READ_BY.into_iter().filter(|(_, action)| self.forbids(*action, resource));
        denied.map(|(field, _)| field).collect()
    }

    /// Whether anything is withheld in the bucket.
    pub(super) fn is_any(&self) -> bool {
        !self.fields(Resource::Files { bucket: self.bucket, prefix: "" }).is_empty()
    }

    /// Takes the withheld fields out of an answer. `key` is that of the file which the request has named.
    pub(super) fn hide(&self, key: &str, response: &mut Response) {
        if let Response::Opened(info, _) | Response::File(info) = response {
            self.hide_in(key, info);
        } else if let Response::List(page) = response {
            for entry in &mut page.entries {
                self.hide_in(&entry.key, &mut entry.info);
            }
        }
    }

    fn hide_in(&self, key: &str, info: &mut FileInfo) {
        for field in self.fields(Resource::File { bucket: self.bucket, key }) {
            info.attributes.remove(field);
        }
    }
}
