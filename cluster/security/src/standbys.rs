//! Telling standbys that an administrator is about to lose access.
//!
//! A standby may follow with a login of that administrator, and would then never hear of the change. So the change is
//! announced in the list of revocations while that login still works, and a standby carries it out by itself.

use std::time::Duration;

use onefold_authz::Role;
use onefold_authz::revocation::{Amendment, Revoked};
use onefold_kv::Operation;
use onefold_records::commit;
use onefold_standby::propagation::{has_standbys, until_standbys_have_followed};
use onefold_transport::RemoteError;

use crate::record::UserRecord;
use crate::users::{current, note_demotion};
use crate::{AccessControl, revocations, unavailable};

/// How long a command waits for standbys. Its client waits for 10 seconds.
const STANDBY_TIMEOUT: Duration = Duration::from_secs(5);

/// Commits `writes` and waits until the standbys have them, if the user is an administrator.
pub(crate) async fn announce(
    control: &AccessControl,
    user: &UserRecord,
    writes: Vec<Operation>,
) -> Result<(), RemoteError> {
    let system = &control.system;
    if user.user.role != Role::Admin || !has_standbys(system).await.map_err(unavailable)? {
        return Ok(());
    }
    commit(system, Vec::new(), writes).await.map_err(unavailable)?;
    if !until_standbys_have_followed(system, STANDBY_TIMEOUT).await {
        tracing::warn!("a standby has not heard yet that {:?} loses access", user.user.name);
    }
    Ok(())
}

/// Announces the role and the revoked logins that `change` will give a user's record.
pub(crate) async fn announce_amendment(
    control: &AccessControl,
    name: &str,
    change: impl Fn(Option<UserRecord>) -> Result<(UserRecord, Vec<Operation>), RemoteError>,
) -> Result<(), RemoteError> {
    let directory = current(control).await?;
    let Some(before) = directory.users.get(name).map(|entry| &entry.record) else { return Ok(()) };
    let (after, _) = change(Some(before.clone()))?;
    if after.revocations == before.revocations {
        return Ok(());
    }
    let amendment = Amendment {
        number: after.number,
        role: after.user.role,
        revocations: after.revocations.unwrap_or_default(),
    };
    let mut writes = revocations::add(control, vec![Revoked::Amendment(amendment)]);
    if after.user.role != Role::Admin {
        writes.extend(note_demotion(&directory, before));
    }
    announce(control, before, writes).await
}
