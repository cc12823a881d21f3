//! Adding to the cluster's list of revocations. The rules are in [`onefold_authz::revocation`].

use std::time::Duration;

use onefold_admin::Holder;
use onefold_authz::revocation::{Revocation, Revoked};
use onefold_kv::Operation;
use onefold_records::Record;

use crate::record::{GROUPS, REVOCATIONS, USERS};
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

/// The writes that go with a change by which a record allows less.
pub(crate) fn of_record<T>(control: &AccessControl, record: &Record<T>) -> Vec<Operation> {
    add(control, vec![Revoked::record(record.key())])
}

/// The same for a user or a group. If it loses something that an import could give back, its name is revoked too, for
/// which one time is enough.
pub(crate) fn of_rights(
    control: &AccessControl,
    holder: &Holder,
    is_importable: bool,
) -> Vec<Operation> {
    let (record, name) = match holder.clone() {
        Holder::User(user) => {
            (Revoked::record(USERS.record(&user).key()), Revoked::UserRights { user })
        }
        Holder::Group(group) => {
            (Revoked::record(GROUPS.record(&group).key()), Revoked::GroupRights { group })
        }
    };
    let mut revoked = vec![record];
    if is_importable && !has_rights_of(control, holder) {
        revoked.push(name);
    }
    add(control, revoked)
}

/// Whether this node knows that a name was revoked so.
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
