//! Operators name preferred zones and the tie-breaker.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use onefold_admin::{GetZoneRules, PreferZones, SetTieBreaker, ZoneRules, ZoneSubject};
use onefold_node_core::catalog::{DEFAULT_NAME, change};
use onefold_records::Consistency::Linearizable;
use onefold_transport::{RemoteCode, RemoteError, Router};
use onefold_types::Feature;
use onefold_types::tagged::Tagged;
use tokio::time::{Instant, sleep};

use super::keyspaces::CatalogError;
use crate::level::unavailable;
use crate::member::Membership;
use crate::zone_rules::{RULES, TIE_BREAKER};

/// Every node has all preferences in memory, and reads them anew at each change.
const PREFERENCES_MAX: usize = 4096;

/// Longer than the name of any keyspace, bucket or service.
const SUBJECT_BYTES_MAX: usize = 300;

/// How long a node that has just started may take to enter its zone in the registry.
const LOCATION_WAIT: Duration = Duration::from_secs(5);
const LOCATION_POLL: Duration = Duration::from_millis(50);

pub(super) fn register(member: &Arc<Membership>, router: &mut Router) {
    router.answer(GetZoneRules, member, async |member, ()| Ok(Tagged::new(&read(&member).await?)));
    router.answer(PreferZones, member, async |member, (subject, zones)| {
        if !zones.is_empty() {
            check_preference(&member, &subject, &zones).await?;
        }
        store(&member, &subject.to_string(), zones).await
    });
    router.answer(SetTieBreaker, member, async |member, zone| {
        if let Some(zone) = &zone {
            check_tie_breaker(&member, zone).await?;
        }
        store(&member, TIE_BREAKER, Vec::from_iter(zone)).await
    });
}

/// Forgets the preference of a keyspace that is deleted, so that the next one of its name does not inherit it.
pub(super) async fn forget(member: &Membership, keyspace: &str) -> Result<(), RemoteError> {
    store(member, &ZoneSubject::Keyspace(keyspace.to_owned()).to_string(), Vec::new()).await
}

async fn read(member: &Membership) -> Result<ZoneRules, RemoteError> {
    let known = member.zone_rules.load(&member.system, Linearizable).await.map_err(unavailable)?;
    Ok(known.rules.clone())
}

async fn store(member: &Membership, name: &str, zones: Vec<String>) -> Result<(), RemoteError> {
    let record = RULES.record(name);
    if zones.is_empty() {
        return record.remove(&member.system).await.map(drop).map_err(unavailable);
    }
    record.set(&member.system, &zones).await.map_err(unavailable)
}

async fn check_preference(
    member: &Membership,
    subject: &ZoneSubject,
    zones: &[String],
) -> Result<(), RemoteError> {
    member.level.require(Feature::ZoneRules, "preferring zones").await?;
    until_nodes_have_zones(member).await;
    let rules = read(member).await?;
    for (place, zone) in zones.iter().enumerate() {
        check_exists(member, zone)?;
        if zones[..place].contains(zone) {
            return Err(invalid(format!("zone {zone:?} is named twice")));
        }
        if rules.tie_breaker.as_ref() == Some(zone) {
            return Err(invalid(format!("zone {zone:?} is the tie-breaker, which never leads")));
        }
    }
    if subject.to_string().len() > SUBJECT_BYTES_MAX {
        return Err(invalid("no keyspace, bucket or service has so long a name".to_owned()));
    }
    if let ZoneSubject::Keyspace(name) = subject
        && name != DEFAULT_NAME
    {
        change::serving(&member.catalog.read().await?, name).map_err(CatalogError::Refused)?;
    }
    if rules.preferred.len() >= PREFERENCES_MAX && !rules.preferred.contains_key(subject) {
        let reason = format!("there are {PREFERENCES_MAX} preferences; end some with --clear");
        return Err(RemoteError::new(RemoteCode::Exhausted, reason));
    }
    Ok(())
}

async fn check_tie_breaker(member: &Membership, zone: &str) -> Result<(), RemoteError> {
    member.level.require(Feature::ZoneRules, "the tie-breaker").await?;
    until_nodes_have_zones(member).await;
    check_exists(member, zone)?;
    if zones(member).len() < 3 {
        let reason =
            "a tie-breaker needs two other zones, which hold the data; add their nodes first";
        return Err(invalid(reason.to_owned()));
    }
    let rules = read(member).await?;
    let mut preferring = rules.preferred.iter();
    match preferring.find(|(_, zones)| zones.iter().any(|other| other == zone)) {
        Some((subject, _)) => Err(invalid(format!(
            "{subject} prefers zone {zone:?}, and a tie-breaker never leads; change that with `onefold zone prefer`"
        ))),
        None => Ok(()),
    }
}

/// A node is ready before the registry has its zone. One that has no zone is waited for in vain.
async fn until_nodes_have_zones(member: &Membership) {
    let deadline = Instant::now() + LOCATION_WAIT;
    while zones(member).contains("") && Instant::now() < deadline {
        sleep(LOCATION_POLL).await;
    }
}

fn check_exists(member: &Membership, zone: &str) -> Result<(), RemoteError> {
    if !zone.is_empty() && zones(member).contains(zone) {
        return Ok(());
    }
    let reason = format!("no node is in a zone {zone:?}; `onefold zone list` shows the zones");
    Err(RemoteError::new(RemoteCode::NotFound, reason))
}

fn zones(member: &Membership) -> BTreeSet<String> {
    member.registry.get().members().map(|record| record.location.zone.clone()).collect()
}

fn invalid(reason: String) -> RemoteError {
    RemoteError::new(RemoteCode::Invalid, reason)
}
