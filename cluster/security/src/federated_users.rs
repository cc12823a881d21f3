//! Turns a provider's claims about a person into a user (`docs/decisions/0098-federated-users.md`).
//!
//! Such a user has a record like any other, so grants, owners and revocations need no second form. The record says
//! when the provider last vouched for the person, and gives no rights once that is too long ago.

use std::collections::BTreeSet;
use std::convert::Infallible;

use onefold_admin::{Provider, Rights, User};
use onefold_authz::revocation::Issued;
use onefold_authz::{Role, Subject};
use onefold_oidc::Claims;
use onefold_records::Consistency::Linearizable;
use onefold_transport::{RemoteCode, RemoteError};

use crate::directory::{Directory, root};
use crate::names::{self, is_name};
use crate::record::{Federation, LATEST_TOKENS, USERS, UserRecord};
use crate::users::{HOLDERS_MAX, current, note_demotion, update_with};
use crate::{AccessControl, now, propagated, unavailable};

pub(crate) const REVOKED_TOKEN: &str =
    "the token was issued before its access was revoked; get a new one";

/// Of one person.
const GROUPS_MAX: usize = 1000;
/// Providers leave room for the users that an administrator adds.
const USERS_MAX: usize = HOLDERS_MAX - 1000;
/// A sign-in that changes nothing is written only after this part of the session's lifetime, since every node reads
/// all users again after a write.
const RENEWALS_PER_LIFETIME: u64 = 16;

/// A person who may come in.
pub(crate) struct SignedIn {
    pub(crate) user: UserRecord,
    /// Until when, in seconds since 1970.
    pub(crate) ends_s: u64,
}

impl SignedIn {
    pub(crate) fn subject(&self) -> Subject {
        self.user.subject()
    }
}

fn denied<T>(reason: String) -> Result<T, RemoteError> {
    Err(RemoteError::new(RemoteCode::Denied, reason))
}

/// Creates or renews the user of a person whose token is verified.
pub(crate) async fn admit(
    control: &AccessControl,
    provider: &Provider,
    claims: &Claims,
) -> Result<SignedIn, RemoteError> {
    let person = Person::of(provider, claims);
    if let Some(error) = &claims.lacking {
        let suffices =
            |person: &Person<'_>| control.security.directory.with(|known| person.suffices(known));
        if !person.as_ref().is_ok_and(suffices) {
            return Err(RemoteError::new(
                RemoteCode::Denied,
                format!("{error}; sign in again later"),
            ));
        }
    }
    let person = person.or_else(denied)?;
    let known = control.security.directory.with(|directory| {
        person.check_not_revoked(directory)?;
        Ok::<_, RemoteError>(
            person.find_in(directory).filter(|user| !directory.has_revoked_sign_in(user)).cloned(),
        )
    })?;
    let user = match known.filter(|user| person.is_described_by(user)) {
        Some(user) if person.is_recent_in(&user) => {
            note_token(control, &person, &user).await;
            user
        }
        known => match propagated(control, store(control, &person)).await {
            // A standby takes no writes. Its copy of the last sign-in still counts.
            Err(error) if error.code == RemoteCode::Unavailable => {
                let is_valid = |user: &UserRecord| person.end_with(user) > now().as_secs();
                known.filter(is_valid).ok_or(error)?
            }
            stored => stored?,
        },
    };
    Ok(SignedIn { ends_s: person.end_with(&user), user })
}

/// Keeps the time of a token that is not written into the user's record, so that no older token changes that.
async fn note_token(control: &AccessControl, person: &Person<'_>, user: &UserRecord) {
    let issued_s = person.federation.signed_in_s;
    if issued_s <= signed_in_s(user) {
        return;
    }
    let latest = |noted_s: Option<u64>| {
        Ok::<_, Infallible>((issued_s.max(noted_s.unwrap_or(0)), Vec::new()))
    };
    // A standby takes no writes, and so no older token changes a record there either.
    let _ = LATEST_TOKENS.record(user.number).update(&control.system, latest).await;
}

async fn store(control: &AccessControl, person: &Person<'_>) -> Result<UserRecord, RemoteError> {
    let directory = current(control).await?;
    person.check_not_revoked(&directory)?;
    let found = person.find_in(&directory);
    let (name, noted_s) = match found {
        Some(known) => {
            let noted = LATEST_TOKENS.record(known.number);
            let noted_s = noted.value(&control.system, Linearizable).await.map_err(unavailable)?;
            (known.user.name.clone(), noted_s.unwrap_or(0))
        }
        None => (new_name(control, person).await?, 0),
    };
    let change = |known: Option<UserRecord>| {
        let mut record = match known {
            Some(known) if person.is(&known) => known,
            Some(_) => {
                return denied(format!(
                    "the name {name} belongs to another user; ask an administrator to remove that one, or to give \
                     the provider a --prefix"
                ));
            }
            None if found.is_some() => return denied(format!("the user {name} was removed")),
            None if directory.users.len() >= USERS_MAX => {
                return denied(format!(
                    "the cluster has {USERS_MAX} users; ask an administrator to remove some"
                ));
            }
            None => person.new_user(&name),
        };
        // What was issued under a sign-in that was revoked does not come back with the next one.
        if directory.has_revoked_sign_in(&record) {
            record.raise_generation();
        }
        let mut notes = Vec::new();
        // An older token must not bring back a group that a newer one has taken away.
        if signed_in_s(&record).max(noted_s) <= person.federation.signed_in_s {
            if person.role != Role::Admin {
                notes = note_demotion(&directory, &record);
            }
            record.set_role(person.role);
            record.federation = Some(person.federation.clone());
        }
        Ok((record, notes))
    };
    update_with(control, USERS.record(&name), change).await
}

async fn new_name(control: &AccessControl, person: &Person<'_>) -> Result<String, RemoteError> {
    let name = person.new_name().or_else(denied)?;
    names::check(control, "user", &name).await?;
    // Policies would take the two for one.
    if control.keys.has_principal(&name) {
        return denied(format!(
            "the name {name} belongs to an access key; ask an administrator to give the provider a --prefix"
        ));
    }
    Ok(name)
}

fn signed_in_s(user: &UserRecord) -> u64 {
    user.federation.as_ref().map_or(0, |federation| federation.signed_in_s)
}

/// What one token says of a person, in the cluster's terms.
struct Person<'a> {
    provider: &'a Provider,
    claims: &'a Claims,
    role: Role,
    federation: Federation,
}

impl<'a> Person<'a> {
    fn of(provider: &'a Provider, claims: &'a Claims) -> Result<Self, String> {
        let Provider { name, groups_claim, allowed_groups, prefix, .. } = provider;
        if claims.issued_s + provider.session_seconds <= now().as_secs() {
            return Err(format!(
                "the token is older than a session of {name} may be; get a new one"
            ));
        }
        // Entra ID does so for a member of many groups. One of them may deny something.
        if claims.get("_claim_names").is_some_and(|names| names.get(groups_claim).is_some()) {
            return Err("the token only refers to its groups; have the provider send fewer".into());
        }
        let claimed: BTreeSet<_> =
            claims.texts(groups_claim).into_iter().map(without_root).collect();
        let is_member = |group: &String| claimed.contains(without_root(group));
        if !allowed_groups.is_empty() && !allowed_groups.iter().any(is_member) {
            let subject = &claims.subject;
            return Err(format!(
                "the claim {groups_claim} of {subject:?} has no group that may sign in; ask an administrator"
            ));
        }
        let role = provider.roles.iter().find(|(group, _)| is_member(group));
        let groups = claimed.iter().map(|group| format!("{prefix}{group}"));
        let groups: BTreeSet<_> = groups.filter(|group| is_name(group)).collect();
        if groups.len() > GROUPS_MAX {
            return Err(format!(
                "the token has over {GROUPS_MAX} groups; have the provider send fewer"
            ));
        }
        let federation = Federation {
            provider: name.clone(),
            subject: claims.subject.clone(),
            groups,
            signed_in_s: claims.issued_s,
        };
        Ok(Self {
            provider,
            claims,
            role: role.map_or(Role::Member, |(_, role)| *role),
            federation,
        })
    }

    fn check_not_revoked(&self, directory: &Directory) -> Result<(), RemoteError> {
        let Federation { provider, subject, signed_in_s, .. } = &self.federation;
        let name = self
            .find_in(directory)
            .map(|user| user.user.name.clone())
            .or_else(|| self.new_name().ok());
        let revocations = &directory.revocations;
        if revocations.ends_sign_in(provider, subject, *signed_in_s)
            || revocations.ends_binding(provider, subject, Issued::AtSecond(*signed_in_s))
            || name.is_some_and(|name| revocations.ends_token_of(&name, *signed_in_s))
        {
            return denied(REVOKED_TOKEN.to_owned());
        }
        Ok(())
    }

    /// Whether the token alone will do while the UserInfo endpoint is down. It must not take a group away, which may
    /// deny something.
    fn suffices(&self, directory: &Directory) -> bool {
        match self.find_in(directory).and_then(|user| user.federation.as_ref()) {
            Some(last) => {
                last.groups.is_empty() || self.claims.get(&self.provider.groups_claim).is_some()
            }
            None => self.new_name().is_ok(),
        }
    }

    fn is(&self, user: &UserRecord) -> bool {
        let Federation { provider, subject, .. } = &self.federation;
        let stored = user.federation.as_ref();
        stored.is_some_and(|stored| stored.provider == *provider && stored.subject == *subject)
    }

    fn find_in<'d>(&self, directory: &'d Directory) -> Option<&'d UserRecord> {
        directory.users.values().map(|entry| &entry.record).find(|user| self.is(user))
    }

    fn is_described_by(&self, user: &UserRecord) -> bool {
        let groups = user.federation.as_ref().map(|stored| &stored.groups);
        user.user.role == self.role && groups == Some(&self.federation.groups)
    }

    fn is_recent_in(&self, user: &UserRecord) -> bool {
        let slack_s = self.provider.session_seconds / RENEWALS_PER_LIFETIME;
        self.federation.signed_in_s <= signed_in_s(user) + slack_s
            && self.end_with(user) > now().as_secs()
    }

    /// When this token, or the user's record, stops giving access.
    fn end_with(&self, user: &UserRecord) -> u64 {
        self.federation.signed_in_s.min(signed_in_s(user)) + self.provider.session_seconds
    }

    fn new_name(&self) -> Result<String, String> {
        let Provider { user_claim, prefix, .. } = self.provider;
        let Some(claimed) = self.claims.text(user_claim) else {
            return Err(format!(
                "the token lacks the claim {user_claim}; ask an administrator to check the provider's --user-claim \
                 and --scope"
            ));
        };
        // Policies may name the address of somebody who has not signed in yet.
        let verified = self.claims.get("email_verified");
        if user_claim == "email" && verified.is_some_and(|flag| *flag != true && *flag != "true") {
            return Err(format!(
                "the address {claimed:?} is not verified; do that at the provider"
            ));
        }
        let name = format!("{prefix}{claimed}");
        if claimed.is_empty() || !is_name(&name) || name == root().name {
            return Err(format!(
                "no user can be named {name:?}; a name has 1 to 255 bytes and no control character, and is not root"
            ));
        }
        Ok(name)
    }

    fn new_user(&self, name: &str) -> UserRecord {
        UserRecord {
            user: User { name: name.to_owned(), role: self.role },
            number: rand::random(),
            rights: Rights::default(),
            network: BTreeSet::new(),
            revocations: None,
            federation: None,
        }
    }
}

/// Keycloak writes groups as paths, such as `/analysts`.
fn without_root(group: &str) -> &str {
    group.strip_prefix('/').unwrap_or(group)
}
