//! What one user may do: by its role, its own rights and those of its groups.

use onefold_admin::{Access, Grant, Kind, Rights};
use onefold_node_core::grants::RESERVED_NAME;
use onefold_s3::BucketAccess;
use onefold_tls::Role;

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

    /// Whether it may do with keyspaces all that another may. Only there do calls last.
    pub(super) fn has_keyspaces_of(&self, other: &Self) -> bool {
        let mut needed =
            other.grants.iter().filter(|it| it.kind == Kind::Keyspace && it.names != RESERVED_NAME);
        needed.all(|it| self.may(it.access, it.kind, &it.names))
    }
}
