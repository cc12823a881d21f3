//! Adding, listing and removing identity providers, and keeping their keys fresh.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use onefold_admin::{
    AddProvider, BindSubject, ListProviders, Provider, ProviderInfo, ProviderList, RemoveProvider,
    SubjectBinding,
};
use onefold_authz::Role;
use onefold_authz::revocation::{Revocation, Revoked, fits_subject};
use onefold_oidc::Client;
use onefold_transport::{RemoteError, Router};
use onefold_types::Feature;
use onefold_types::tagged::{Record, Tagged};
use onefold_worker::Worker;

use crate::directory::Directory;
use crate::names::is_plain_name;
use crate::record::{PROVIDERS, ProviderRecord};
use crate::users::{absent, current, number_of, remove, update_with};
use crate::{AccessControl, invalid, json, now, propagated, revocations};

/// Every node has all of them in memory, and reads their keys.
const PROVIDERS_MAX: usize = 16;
const PROVIDER_BYTES_MAX: usize = 32 << 10;
/// Of one provider.
const BINDINGS_MAX: usize = 1000;
const SUBJECT_BYTES_MAX: usize = 255;
const SESSION_SECONDS_MAX: u64 = 7 * 24 * 3600;

/// A key that a provider withdraws is refused after this time.
const REFRESH_INTERVAL: Duration = Duration::from_secs(60);
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
const TICK: Duration = Duration::from_secs(1);

pub(crate) fn register(control: &Arc<AccessControl>, router: &mut Router) {
    router.answer(AddProvider, control, async |control, (provider, may_replace)| {
        propagated(&control, add(&control, decode(&provider)?, may_replace)).await
    });
    router.answer(ListProviders, control, async |control, ()| {
        let directory = current(&control).await?;
        let mut list = ProviderList::default();
        let records = directory.providers.values();
        list.providers = records.map(|record| describe(&control, &directory, record)).collect();
        Ok(Tagged::new(&list))
    });
    router.answer(RemoveProvider, control, async |control, name| {
        propagated(&control, remove_provider(&control, name)).await
    });
    router.answer(BindSubject, control, async |control, binding| {
        propagated(&control, bind(&control, decode(&binding)?)).await
    });
}

fn decode<T: Record>(sent: &Tagged<T>) -> Result<T, RemoteError> {
    sent.decode().or_else(|error| invalid(error.to_string()))
}

async fn add(
    control: &AccessControl,
    provider: Provider,
    may_replace: bool,
) -> Result<(), RemoteError> {
    control.cluster.require_feature(Feature::Federation, "adding an identity provider").await?;
    check(&provider).or_else(invalid)?;
    let tried = Client::new(provider.clone()).refresh(Duration::ZERO).await;
    tried.or_else(|error| invalid(error.to_string()))?;
    let directory = current(control).await?;
    let count = directory.providers.len();
    let name = &provider.name;
    let change = |known: Option<ProviderRecord>| match known {
        Some(known) if known.provider != provider && !may_replace => {
            invalid(format!("there is a provider {name} already; add --replace"))
        }
        Some(known) => {
            let revocation = access_ended_by(&known.provider, &provider);
            let mut writes =
                revocation.map(|ended| revocations::add_dated(control, ended)).unwrap_or_default();
            let record = ProviderRecord { provider: provider.clone(), ..known.clone() };
            if narrows(&known.provider, &provider) || !takes_all_tokens(&known.provider, &provider)
            {
                writes.extend(revocations::of_narrowing(
                    control,
                    &PROVIDERS.record(name),
                    &known,
                    &record,
                ));
            }
            Ok((record, writes))
        }
        None if count >= PROVIDERS_MAX => {
            invalid(format!("a cluster can have {PROVIDERS_MAX} providers; remove one"))
        }
        None => {
            let revocation = inherited_by(&provider, &directory);
            let writes = revocation.map(|ended| revocations::add_dated(control, ended));
            let record = ProviderRecord { provider: provider.clone(), ..ProviderRecord::default() };
            Ok((record, writes.unwrap_or_default()))
        }
    };
    update_with(control, PROVIDERS.record(name), change).await?;
    revocations::until_next_second(control).await;
    Ok(())
}

/// Revocations name their provider. So under a new name, no token counts from before the issuer's last revocation.
fn inherited_by(new: &Provider, directory: &Directory) -> Option<Revocation> {
    let all = directory.providers.values().map(|record| &record.provider);
    let siblings = all.filter(|other| other.issuer == new.issuer).map(|other| other.name.as_str());
    let at_s = directory.revocations.last_of_issuer(&new.issuer, siblings)?;
    Some(Revocation { at_s, revoked: all_access(&new.name) })
}

/// What must not count under the next settings: all sign-ins if those are narrower, and otherwise the expired ones
/// that a longer lifetime would make valid again.
fn access_ended_by(former: &Provider, next: &Provider) -> Option<Revocation> {
    let sign_ins = Revoked::SignIns { provider: next.name.clone() };
    let now_s = now().as_secs();
    if !takes_all_tokens(former, next) {
        return Some(Revocation { at_s: now_s, revoked: revoked_with(former) });
    }
    if narrows(former, next) {
        return Some(Revocation { at_s: now_s, revoked: vec![sign_ins] });
    }
    let at_s = now_s.saturating_sub(former.session_seconds);
    (former.session_seconds < next.session_seconds)
        .then(|| Revocation { at_s, revoked: vec![sign_ins] })
}

/// Whether somebody who has signed in under the former settings may get less, or nothing, under the next.
fn narrows(former: &Provider, next: &Provider) -> bool {
    let admits_all_of_former = next.allowed_groups.is_empty()
        || !former.allowed_groups.is_empty()
            && former.allowed_groups.iter().all(|group| next.allowed_groups.contains(group));
    !admits_all_of_former
        || !next.roles.starts_with(&former.roles)
        || former.groups_claim != next.groups_claim
        || former.prefix != next.prefix
        || former.session_seconds > next.session_seconds
}

/// Whether the next settings accept the issuer and the audience of every token that the former do.
fn takes_all_tokens(former: &Provider, next: &Provider) -> bool {
    former.issuer == next.issuer
        && (former.client_id.is_none() || former.client_id == next.client_id)
        && former.audiences.iter().all(|audience| next.audiences.contains(audience))
}

/// The sign-ins of a provider's people, and the keys of its bound subjects.
fn all_access(provider: &str) -> Vec<Revoked> {
    let (pattern, spared) = ("*".to_owned(), Vec::new());
    let bindings = Revoked::Binding { provider: provider.to_owned(), pattern, spared };
    vec![bindings, Revoked::SignIns { provider: provider.to_owned() }]
}

/// What ends when a provider is removed, or takes other tokens.
fn revoked_with(provider: &Provider) -> Vec<Revoked> {
    let mut revoked = all_access(&provider.name);
    revoked.push(Revoked::Issuer { issuer: provider.issuer.clone() });
    revoked
}

async fn remove_provider(control: &AccessControl, name: String) -> Result<bool, RemoteError> {
    let directory = current(control).await?;
    // A record that is damaged has no issuer to tell.
    let known = directory.providers.get(&name);
    let revoked = known.map_or_else(|| all_access(&name), |known| revoked_with(&known.provider));
    let mut writes = revocations::add(control, revoked);
    writes.extend(revocations::of_removal(control, &PROVIDERS.record(&name)));
    remove(control, PROVIDERS.record(name), writes).await
}

fn check(provider: &Provider) -> Result<(), &'static str> {
    let Provider { name, client_id, audiences, prefix, .. } = provider;
    if !is_plain_name(name) {
        return Err("a provider is named with 1 to 64 letters, digits, -, _, . or @");
    }
    if client_id.is_none() && audiences.is_empty() {
        return Err("give --client-id for people who sign in, or --audience for programs' tokens");
    }
    if provider.issuer.is_empty() || client_id.iter().chain(audiences).any(String::is_empty) {
        return Err("the issuer, --client-id and --audience cannot be empty");
    }
    if provider.jwks_token.is_some() && provider.jwks_url.is_none() {
        return Err("a token is sent only to the URL that --jwks-url names; add that");
    }
    if !prefix.is_empty() && !is_plain_name(prefix) {
        return Err("--prefix can have letters, digits, -, _, . and @");
    }
    if provider.roles.iter().any(|(_, role)| *role == Role::Node) {
        return Err("nodes are no users; choose another --role");
    }
    if !(1..=SESSION_SECONDS_MAX).contains(&provider.session_seconds) {
        return Err("--session-lifetime must be 1s to 7d");
    }
    if json(provider).len() > PROVIDER_BYTES_MAX {
        return Err(
            "the settings are too large; put only the provider's authority into --ca-bundle",
        );
    }
    Ok(())
}

async fn bind(control: &AccessControl, binding: SubjectBinding) -> Result<(), RemoteError> {
    let SubjectBinding { provider, subject, user, .. } = &binding;
    let stem = subject.strip_suffix('*').unwrap_or(subject);
    if stem.is_empty() || stem.contains('*') || stem.len() > SUBJECT_BYTES_MAX {
        return invalid(format!("write a subject, or PREFIX*, of 1 to {SUBJECT_BYTES_MAX} bytes"));
    }
    let directory = current(control).await?;
    let numbered = |name: &String| number_of(&directory, name).map(|number| (name.clone(), number));
    let user = user.as_ref().map(numbered).transpose()?;
    let change = |known: Option<ProviderRecord>| {
        let mut record = known.ok_or_else(|| absent("provider", provider))?;
        let before = record.clone();
        let former = record.bindings.remove(subject);
        if former.is_none() && user.is_none() {
            return invalid(format!("{subject:?} is not bound; see `onefold provider list`"));
        }
        let mut writes = Vec::new();
        if former.is_some() && former != user {
            let spared = record.bindings.keys().filter(|other| is_more_specific(other, subject));
            let (provider, pattern) = (provider.clone(), subject.clone());
            let ended = Revoked::Binding { provider, pattern, spared: spared.cloned().collect() };
            writes = revocations::add(control, vec![ended]);
        }
        record.bindings.extend(user.clone().map(|user| (subject.clone(), user)));
        if record.bindings.len() > BINDINGS_MAX {
            return invalid(format!("a provider can have {BINDINGS_MAX} bindings; use PREFIX*"));
        }
        if former.is_some() {
            writes.extend(revocations::of_narrowing(
                control,
                &PROVIDERS.record(provider),
                &before,
                &record,
            ));
        }
        Ok((record, writes))
    };
    update_with(control, PROVIDERS.record(provider), change).await?;
    if directory.providers.get(provider).is_some_and(|known| known.bindings.contains_key(subject)) {
        revocations::until_next_second(control).await;
    }
    Ok(())
}

/// Whether a binding goes before that of `pattern`, for some of its subjects.
fn is_more_specific(binding: &str, pattern: &str) -> bool {
    pattern.ends_with('*') && fits_subject(pattern, binding.trim_end_matches('*'))
}

fn describe(
    control: &AccessControl,
    directory: &Directory,
    record: &ProviderRecord,
) -> ProviderInfo {
    let mut info = ProviderInfo::default();
    info.provider = record.provider.clone();
    for secret in info.provider.client_secret.iter_mut().chain(&mut info.provider.jwks_token) {
        secret.0.clear();
    }
    for (subject, (name, number)) in &record.bindings {
        let note = if directory.find(name, *number).is_some() { "" } else { " (removed)" };
        info.bindings.insert(subject.clone(), format!("{name}{note}"));
    }
    for user in directory.users.values().map(|entry| &entry.record) {
        if user.federation.as_ref().is_some_and(|from| from.provider == record.provider.name) {
            info.users += 1;
            info.signed_in += u64::from(directory.lapse_of(user).is_none());
        }
    }
    info.error = control.security.providers.of(&record.provider).error();
    info
}

impl AccessControl {
    /// Keeps this node's copy of the providers' keys current, and ends the connections of users whose sign-in has
    /// expired. Never ends.
    pub(crate) async fn follow_providers(&self, worker: &Worker) {
        let reading = worker.run_every(TICK, || self.refresh_providers());
        // Apart from the reading, which a provider can hold up.
        let ending = async {
            loop {
                self.security.directory.end_lapsed_connections();
                tokio::time::sleep(TICK).await;
            }
        };
        tokio::join!(reading, ending);
    }

    async fn refresh_providers(&self) -> Result<(), onefold_oidc::OidcError> {
        let all = &self.security.providers;
        let clients: Vec<_> = self.security.directory.with(|directory| {
            all.retain(|name| directory.providers.contains_key(name));
            directory.providers.values().map(|record| all.of(&record.provider)).collect()
        });
        let refreshes = clients.iter().map(|client| {
            client.refresh(if client.is_up() { REFRESH_INTERVAL } else { RETRY_INTERVAL })
        });
        join_all(refreshes).await.into_iter().collect()
    }
}
