//! Adding to the cluster's list of revocations. The rules are in [`onefold_authz::revocation`].

use std::time::Duration;

use onefold_authz::revocation::{Revocation, Revoked};
use onefold_kv::Operation;

use crate::record::REVOCATIONS;
use crate::{AccessControl, now};

/// The writes that belong into the transaction which takes some access away.
pub(crate) fn add(control: &AccessControl, revoked: Vec<Revoked>) -> Vec<Operation> {
    let revocation = Revocation { at_s: now().as_secs(), revoked };
    let mut writes =
        vec![REVOCATIONS.record(revocation.record_name(rand::random())).put(&revocation)];
    control.security.directory.with(|directory| {
        writes
            .extend(directory.surplus_revocations().map(|name| REVOCATIONS.record(name).delete()));
    });
    writes
}

/// Tokens tell their time in whole seconds. After this wait, a new one is later than all revocations so far.
pub(crate) async fn until_next_second(control: &AccessControl) {
    if control.security.directory.with(|directory| directory.providers.is_empty()) {
        return;
    }
    let past = Duration::from_nanos(now().subsec_nanos().into());
    tokio::time::sleep(Duration::from_secs(1) - past).await;
}
