//! Finds the logins and sign-ins that end soon, for `onefold doctor`. It reads the nearest replica.

use std::collections::BTreeMap;

use onefold_admin::{Expiries, OwnerExpiry};
use onefold_authz::{Principal, Role, Subject};
use onefold_kv::{Kv, KvError, RangeRequest};

use crate::directory::Directory;
use crate::logins::{Issued, LOGINS, of_user};
use crate::{AccessControl, now};

/// Most users that are named.
const USERS_NAMED_MAX: usize = 20;
/// Records of logins that are read at once.
const PAGE_LOGINS: u64 = 2000;

impl AccessControl {
    /// What ends soon. `schedule_owner` is the owner of the schedule of backups.
    ///
    /// # Errors
    /// When the system keyspace does not answer.
    pub async fn expiries(&self, schedule_owner: Option<Principal>) -> Result<Expiries, KvError> {
        let mut expiries = Expiries::default();
        if self.security.ports.peer.is_none() {
            return Ok(expiries);
        }
        expiries.logins = self.ending_logins().await?;
        let directory = &self.security.directory;
        let has_people = directory
            .with(|known| known.users.values().any(|user| user.record.federation.is_some()));
        let former = schedule_owner
            .as_ref()
            .filter(|owner| directory.with(|known| is_former_admin(known, owner)));
        expiries.former_schedule_owner = former.map(|owner| owner.name.clone());
        let mut owners = vec![(None, schedule_owner)];
        if let Some(services) = self.services.as_ref().filter(|_| has_people) {
            owners.extend(
                services.owners().await?.into_iter().map(|(name, owner)| (Some(name), owner)),
            );
        }
        for (service, owner) in owners {
            if let Some(owner) = owner
                && let Some(left_s) = directory.with(|known| sign_in_left_s(known, &owner))
                && left_s < Expiries::NOTICE_S
            {
                let mut expiry = OwnerExpiry::default();
                expiry.service = service;
                expiry.user = owner.name;
                expiry.left_s = left_s;
                expiries.owners.push(expiry);
            }
        }
        Ok(expiries)
    }

    /// People from a provider are left out: their logins are meant to be short.
    async fn ending_logins(&self) -> Result<Vec<(String, u64)>, KvError> {
        let directory = &self.security.directory;
        let names: BTreeMap<Vec<u8>, String> = directory.with(|known| {
            let own = known.users.iter().filter(|(_, user)| user.record.federation.is_none());
            own.map(|(name, user)| (of_user(user.record.number).prefix().into(), name.clone()))
                .collect()
        });
        let prefix_bytes = of_user(0).prefix().len();
        let mut ends = BTreeMap::<&str, u64>::new();
        let mut request = RangeRequest {
            serializable: true,
            limit: PAGE_LOGINS,
            ..RangeRequest::prefix(LOGINS.prefix().to_owned())
        };
        loop {
            let page = self.system.range(request.clone()).await?;
            for record in &page.kvs {
                // `onefold user logins` reports a record that is damaged.
                if let Some(name) =
                    record.key.get(..prefix_bytes).and_then(|start| names.get(start))
                    && let Some(login) = LOGINS.decode(record).and_then(|stored| stored.value)
                    && directory.with(|known| is_in_force(known, name, &login))
                {
                    let end_s = ends.entry(name).or_default();
                    *end_s = login.expires_s.max(*end_s);
                }
            }
            let Some(last) = page.kvs.last().filter(|_| page.more) else { break };
            request.key = [&last.key[..], &[0]].concat().into();
        }
        let now_s = now().as_secs();
        ends.retain(|_, end_s| (now_s..now_s + Expiries::NOTICE_S).contains(end_s));
        let mut ending =
            Vec::from_iter(ends.into_iter().map(|(name, end_s)| (name.to_owned(), end_s - now_s)));
        ending.sort_by_key(|(_, left_s)| *left_s);
        ending.truncate(USERS_NAMED_MAX);
        Ok(ending)
    }
}

fn is_in_force(directory: &Directory, name: &str, login: &Issued) -> bool {
    directory.users.get(name).is_some_and(|user| {
        let subject = Subject {
            login: Some(login.id),
            generation: login.generation,
            ..user.record.subject()
        };
        !user.record.has_revoked(&subject)
    })
}

/// Whether an owner was removed or demoted. A sign-in that has ended is told of by itself.
fn is_former_admin(directory: &Directory, owner: &Principal) -> bool {
    let role = directory.permissions_of_owner(owner).map(|permissions| permissions.role);
    directory.is_known() && role != Some(Role::Admin) && sign_in_left_s(directory, owner) != Some(0)
}

/// Nothing for an owner whose rights do not depend on a provider.
fn sign_in_left_s(directory: &Directory, owner: &Principal) -> Option<u64> {
    let federation = directory.find(&owner.name, owner.number?)?.record.federation.as_ref()?;
    let provider = directory.providers.get(&federation.provider);
    let session_s = provider.map_or(0, |record| record.provider.session_seconds);
    Some(federation.signed_in_s.saturating_add(session_s).saturating_sub(now().as_secs()))
}
