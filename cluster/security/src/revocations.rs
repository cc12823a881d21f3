//! Adding to the cluster's list of revocations. The rules are in [`onefold_authz::revocation`].

use std::time::Duration;

use onefold_admin::Holder;
use onefold_authz::revocation::{Revocation, Revoked};
use onefold_kv::Operation;

use crate::record::REVOCATIONS;
use crate::{AccessControl, now};

/// The writes that belong into the transaction which takes some access away.
pub(crate) fn add(control: &AccessControl, revoked: Vec<Revoked>) -> Vec<Operation> {
    add_dated(control, Revocation { at_s: now().as_secs(), revoked })
}

/// As [`add`], for what has ended at an earlier time.
pub(crate) fn add_dated(control: &AccessControl, revocation: Revocation) -> Vec<Operation> {
    let mut writes =
        vec![REVOCATIONS.record(revocation.record_name(rand::random())).put(&revocation)];
    control.security.directory.with(|directory| {
        writes
            .extend(directory.surplus_revocations().map(|name| REVOCATIONS.record(name).delete()));
    });
    writes
}

/// The writes that go with a change by which a user or a group loses something that an import could give back. One
/// revocation of a name is enough.
pub(crate) fn of_rights(control: &AccessControl, holder: &Holder) -> Vec<Operation> {
    if has_rights_of(control, holder) {
        return Vec::new();
    }
    let revoked = match holder.clone() {
        Holder::User(user) => Revoked::UserRights { user },
        Holder::Group(group) => Revoked::GroupRights { group },
    };
    add(control, vec![revoked])
}

/// Whether this node knows of such a change.
pub(crate) fn has_rights_of(control: &AccessControl, holder: &Holder) -> bool {
    control.security.directory.with(|directory| match holder {
        Holder::User(name) => directory.revocations.has_rights_of_user(name),
        Holder::Group(name) => directory.revocations.has_rights_of_group(name),
    })
}

/// Tokens tell their time in whole seconds. After this wait, a new one is later than all revocations so far.
pub(crate) async fn until_next_second(control: &AccessControl) {
    if control.security.directory.with(|directory| directory.providers.is_empty()) {
        return;
    }
    let past = Duration::from_nanos(now().subsec_nanos().into());
    tokio::time::sleep(Duration::from_secs(1) - past).await;
}
