//! Adding to the cluster's list of revocations. The rules are in [`onefold_authz::revocation`].

use std::time::Duration;

use onefold_admin::Holder;
use onefold_authz::narrowing;
use onefold_authz::revocation::{Revocation, Revoked};
use onefold_kv::Operation;
use onefold_records::Record;
use serde::Serialize;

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

/// The writes that go with a change by which a record allows less, so that no other site's version of it undoes that.
pub(crate) fn of_narrowing<T: Serialize>(
    control: &AccessControl,
    record: &Record<T>,
    before: &T,
    after: &T,
) -> Vec<Operation> {
    let json = |value| serde_json::to_value(value).expect("records are JSON");
    let parts = narrowing::between(json(before), json(after));
    if parts.is_empty() {
        return Vec::new();
    }
    add(control, vec![Revoked::record(record.key(), parts)])
}

/// The writes that go with the removal of a group or a provider, which has no number to be known by.
pub(crate) fn of_removal<T>(control: &AccessControl, record: &Record<T>) -> Vec<Operation> {
    add(control, vec![Revoked::record(record.key(), Vec::new())])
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
