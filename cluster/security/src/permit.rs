//! What one user may do: by its role, its own rights and those of its groups.

use std::net::IpAddr;

use onefold_admin::{Access, Grant, Kind, Rights};
use onefold_authz::{Action, Denial};
use onefold_files::VersionedFiles;
use onefold_kv::{Caller, Proof};
use onefold_node_core::grants::RESERVED_NAME;
use onefold_s3::{BucketAccess, NotAllowed, Scope};
use onefold_tls::Role;

/// An action of S3, a bucket, and what in it.
pub(super) type Need<'a> = (&'static str, &'a str, Scope<'a>);

/// The name that policies have for an action on files.
pub(super) const fn s3_action(action: Action) -> &'static str {
    match action {
        Action::Read => "GetObject",
        Action::Write => "PutObject",
        Action::Delete => "DeleteObject",
    }
}

#[derive(Debug)]
pub(super) struct Permit {
    pub(super) name: String,
    pub(super) role: Role,
    /// Of the user's record; none for whom only a certificate names.
    pub(super) number: Option<u64>,
    grants: Vec<Grant>,
    /// The same for buckets, with the policies.
    pub(super) files: onefold_s3::User,
}

impl Permit {
    /// Nothing if a policy is not understood: it may deny something.
    pub(super) fn new(
        name: &str,
        role: Role,
        number: Option<u64>,
        held: &[&Rights],
    ) -> Option<Self> {
        let all = [Kind::Keyspace, Kind::Bucket, Kind::Service];
        let (access, kinds) = match role {
            Role::Node | Role::Admin => (Access::Own, &all[..]),
            Role::Reader => (Access::Read, &all[..]),
            Role::Client => (Access::Write, &[Kind::Keyspace][..]),
            Role::Operator | Role::Member => (Access::Read, &[][..]),
        };
        let of_role = kinds.iter().map(|kind| Grant::new(access, *kind, "*"));
        let grants: Vec<_> =
            of_role.chain(held.iter().flat_map(|it| it.grants.iter().cloned())).collect();
        let on_buckets =
            grants.iter().filter(|it| it.kind == Kind::Bucket).map(|it| match it.access {
                Access::Read => (BucketAccess::Read, &*it.names),
                Access::Write => (BucketAccess::Write, &*it.names),
                Access::Own => (BucketAccess::Own, &*it.names),
            });
        let on_buckets: Vec<_> = on_buckets
            .chain((role != Role::Admin).then_some((BucketAccess::Barred, RESERVED_NAME)))
            .collect();
        let policies: Vec<_> = held.iter().filter_map(|it| it.policy.as_deref()).collect();
        let files = onefold_s3::User::new(name, &on_buckets, &policies).ok()?;
        Some(Self { name: name.to_owned(), role, number, grants, files })
    }

    pub(super) fn is_admin(&self) -> bool {
        matches!(self.role, Role::Admin | Role::Node)
    }

    /// Whether it sees how the cluster and all in it are.
    pub(super) fn oversees(&self) -> bool {
        self.is_admin() || matches!(self.role, Role::Operator | Role::Reader)
    }

    pub(super) fn may(&self, access: Access, kind: Kind, name: &str) -> bool {
        self.is_admin() || self.grants.iter().any(|it| it.gives(access, kind, name))
    }

    pub(super) fn require(&self, access: Access, kind: Kind, name: &str) -> Result<(), Denial> {
        if self.may(access, kind, name) {
            return Ok(());
        }
        let grant = Grant::new(access, kind, name);
        Err(Denial::Denied(format!("{} lacks the grant {grant}; ask an administrator", self.name)))
    }

    /// Judges by the user's grants and policies and by the bucket's, for a call from this address.
    pub(super) async fn require_files(
        &self,
        files: &dyn VersionedFiles,
        from: IpAddr,
        (action, bucket, scope): Need<'_>,
    ) -> Result<(), Denial> {
        self.files.require(files, from, action, bucket, scope).await.map_err(|error| match error {
            NotAllowed::Denied(what) => Denial::Denied(format!("{} may not do {what}", self.name)),
            NotAllowed::Unknown(reason) => Denial::Unavailable(reason),
        })
    }

    /// The etcd user whose roles narrow its grant on a keyspace. None for an owner, who could turn them off anyway.
    pub(super) fn etcd_user(&self, keyspace: &str) -> Option<Caller> {
        let user = || Caller::User(Proof { name: self.name.clone(), revision: 0 }).let_in();
        (!self.may(Access::Own, Kind::Keyspace, keyspace)).then(user)
    }

    /// Whether it may do with keyspaces all that another may. Only there do calls last.
    pub(super) fn has_keyspaces_of(&self, other: &Self) -> bool {
        let mut needed =
            other.grants.iter().filter(|it| it.kind == Kind::Keyspace && it.names != RESERVED_NAME);
        needed.all(|it| self.may(it.access, it.kind, &it.names))
    }
}
