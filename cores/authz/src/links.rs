//! Which other names of a file a write may reach (`docs/decisions/0069-links-and-rights.md`).

use alloc::vec::Vec;

use crate::{Action, Actor, Context, Resource, decide, s3};

/// A write under one name of a file with hard links.
#[derive(Clone, Copy, Debug)]
pub struct LinkedWrite<'a> {
    /// Who writes.
    pub writer: Actor<'a>,
    /// The name of the file's bucket.
    pub bucket: &'a str,
    /// The name that is written.
    pub key: &'a str,
    /// The bucket's rules, and the properties of the writer's request.
    pub context: s3::Context<'a>,
}

impl LinkedWrite<'_> {
    /// Those of the file's other names that may change with it: the writer may write them, and none of `readers` may
    /// read them who may not read the written one.
    ///
    /// Nobody knows how a reader will ask. So each is judged as if the request were like the writer's, and as if it
    /// met all conditions.
    pub fn reaches<'k>(&self, others: &[&'k str], readers: &[Actor<'_>]) -> Vec<&'k str> {
        let best_case = s3::Attributes { is_best_case: true, ..self.context.attributes.clone() };
        let mut reached = others.to_vec();
        reached.retain(|other| self.allows(self.writer, Action::Write, other, self.context));
        for context in [self.context, s3::Context { attributes: &best_case, ..self.context }] {
            for &reader in readers {
                if !self.allows(reader, Action::Read, self.key, context) {
                    reached.retain(|other| !self.allows(reader, Action::Read, other, context));
                }
            }
        }
        reached
    }

    fn allows(&self, actor: Actor<'_>, action: Action, key: &str, s3: s3::Context<'_>) -> bool {
        let context = Context { s3: Some(s3), ..Context::default() };
        decide(actor, action, Resource::File { bucket: self.bucket, key }, &context).is_allowed()
    }
}

#[cfg(test)]
mod tests {
    use alloc::format;
    use alloc::sync::Arc;
    use core::net::Ipv4Addr;

    use super::*;

    /// An access key that may read and write below these folders, under a condition.
    fn key_for(folders: &[&str], condition: &str) -> s3::Requester {
        let arns =
            Vec::from_iter(folders.iter().map(|folder| format!("arn:aws:s3:::b/{folder}/*")));
        let text = format!(
            r#"{{"Version":"2012-10-17","Statement":[
                {{"Effect":"Allow","Action":"s3:*Object","Resource":{arns:?}{condition}}}]}}"#
        );
        s3::Requester {
            access_key: Some("key".into()),
            account: Some(s3::Account::default()),
            policy: Some(Arc::new(s3::Policy::of_key(&text).unwrap())),
            ..s3::Requester::default()
        }
    }

    /// Which other names a write to `shared/a` reaches.
    fn reached(writer: &s3::Requester, reader: &s3::Requester) -> Vec<&'static str> {
        let attributes = s3::Attributes::new(Ipv4Addr::LOCALHOST.into(), true, 0);
        let owner = s3::Account::default();
        let acl = s3::acl::Grants::of_owner(&owner);
        let bucket = s3::Bucket { owner, acl, policy: None, restricts_public: false };
        let context = s3::Context::new(&attributes, &bucket);
        let write =
            LinkedWrite { writer: Actor::S3Client(writer), bucket: "b", key: "shared/a", context };
        write.reaches(&["shared/b", "own/a"], &[Actor::S3Client(reader)])
    }

    #[test]
    fn a_write_reaches_only_names_that_its_writer_may_write() {
        let both = key_for(&["shared", "own"], "");
        assert_eq!(reached(&both, &both), ["shared/b", "own/a"]);
        assert_eq!(reached(&key_for(&["shared"], ""), &both), ["shared/b"]);
    }

    #[test]
    fn a_write_reaches_no_name_with_further_readers() {
        let both = key_for(&["shared", "own"], "");
        assert_eq!(reached(&both, &key_for(&["own"], "")), ["shared/b"]);
        assert_eq!(reached(&both, &key_for(&["shared"], "")), ["shared/b", "own/a"]);

        let from_elsewhere = r#","Condition":{"IpAddress":{"aws:SourceIp":"192.0.2.0/24"}}"#;
        assert_eq!(reached(&both, &key_for(&["own"], from_elsewhere)), ["shared/b"]);
        assert_eq!(reached(&both, &key_for(&["shared", "own"], from_elsewhere)).len(), 2);
    }
}
