//! Which ports and host names a service can have beside the others.

use std::collections::BTreeSet;

use onefold_authz::{Principal, Role};
use onefold_types::service::ServiceInfo;
use onefold_types::service_options::HostName;

use super::{Outcome, taken};
use crate::catalog::Services;

/// Where a service wants its clients to come in.
pub(super) struct Claim<'a> {
    pub(super) service: &'a str,
    pub(super) port: u16,
    pub(super) hosts: &'a BTreeSet<HostName>,
    /// Who asks; nobody on a plain cluster.
    pub(super) user: Option<&'a Principal>,
}

impl Claim<'_> {
    /// A host name belongs to one service, and a port is shared only by services that all have host names.
    pub(super) fn check(&self, services: &Services) -> Outcome<()> {
        for (name, other) in services.iter().filter(|(name, _)| *name != self.service) {
            if let Some(host) = other.profile.hosts.intersection(self.hosts).next() {
                return taken(format!(
                    "the host name {host} is that of {}; choose another one",
                    self.describe(name)
                ));
            }
            let can_share = !self.hosts.is_empty() && !other.profile.hosts.is_empty();
            if other.deployment.port == self.port && !can_share {
                return taken(format!(
                    "port {} is that of {}; choose another one, or give each service at it a --host",
                    self.port,
                    self.describe(name)
                ));
            }
        }
        Ok(())
    }

    /// Refuses a port that the offset of some node turns into that of another service.
    pub(super) fn check_offsets(&self, services: &[ServiceInfo]) -> Outcome<()> {
        for other in services.iter().filter(|other| other.port != self.port) {
            if let Some(address) = overlap(other, self.port) {
                return taken(format!(
                    "nodes that share a host add offsets to port {}, and {address} is that of {}; choose a \
                     port further away",
                    self.port,
                    self.describe(&other.name)
                ));
            }
        }
        Ok(())
    }

    /// Tenants do not learn the names of each other's services.
    fn describe(&self, other: &str) -> String {
        if self.user.is_some_and(|user| matches!(user.role, Role::Member | Role::Client)) {
            return "another service".to_owned();
        }
        format!("the service {other:?}")
    }
}

/// An address of a service that some node would also take for another one at `port`.
fn overlap(service: &ServiceInfo, port: u16) -> Option<String> {
    service.endpoints.iter().find_map(|endpoint| {
        let (host, taken) = onefold_types::address::split(&endpoint.address)?;
        let offset = taken.checked_sub(service.port)?;
        let wanted = format!("{host}:{}", port.checked_add(offset)?);
        service.endpoints.iter().any(|other| other.address == wanted).then_some(wanted)
    })
}
