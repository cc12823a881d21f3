//! Preferred zones and the tie-breaker.

use onefold_admin::{GetZoneRules, PreferZones, SetTieBreaker, ZoneRules, ZoneSubject};
use onefold_transport::{CallError, RemoteCode, RemoteError};

use crate::{Client, ClientError};

impl Client {
    /// The tie-breaker and all preferences.
    ///
    /// # Errors
    /// When the cluster cannot decide, or no node of 0.5.0 or later answers.
    pub async fn zone_rules(&self) -> Result<ZoneRules, ClientError> {
        let rules = self.ask::<GetZoneRules>(&()).await?.decode();
        let unreadable = |reason| CallError::Remote(RemoteError::new(RemoteCode::Internal, reason));
        rules.map_err(|error| ClientError::Call(unreadable(error.to_string())))
    }

    /// Names the zones from which a subject shall be served, the best first. None end its preference.
    ///
    /// # Errors
    /// When a zone has no node or is the tie-breaker, the cluster has not finished its upgrade, or no node answers.
    pub async fn prefer_zones(
        &self,
        subject: ZoneSubject,
        zones: Vec<String>,
    ) -> Result<(), ClientError> {
        self.ask::<PreferZones>(&(subject, zones)).await
    }

    /// Names the zone whose nodes only vote, or none.
    ///
    /// # Errors
    /// When there are no two other zones, the zone is preferred, the cluster has not finished its upgrade, or no node
    /// answers.
    pub async fn set_tie_breaker(&self, zone: Option<String>) -> Result<(), ClientError> {
        self.ask::<SetTieBreaker>(&zone).await
    }
}
