//! The rules of zones as the system keyspace has them: under `zones/`, a list of zones for each subject.

use onefold_admin::{ZoneRules, ZoneSubject};
use onefold_kv::KeyValue;
use onefold_records::{Consistency, Table, View, schema};
use onefold_types::Revision;

pub(crate) const RULES: Table<Vec<String>> = schema::ZONE_RULES.of();

/// The name of the record that has the tie-breaker.
pub(crate) const TIE_BREAKER: &str = "tie-breaker";

/// A node's copy of the rules.
#[derive(Debug, Default)]
pub struct KnownZoneRules {
    /// All that can be read.
    pub rules: ZoneRules,
    /// The key of a record that cannot.
    damaged: Option<String>,
}

impl View for KnownZoneRules {
    const CONSISTENCY: Consistency = Consistency::Serializable;

    fn decode(_: Revision, records: &[KeyValue]) -> Self {
        let mut known = Self::default();
        for record in records.iter().filter_map(|record| RULES.decode(record)) {
            let name = RULES.name_of(&record);
            let Some(zones) = &record.value else {
                known.damaged = Some(record.key);
                continue;
            };
            if name == TIE_BREAKER {
                known.rules.tie_breaker = zones.first().cloned();
            } else if let Some(subject) = ZoneSubject::parse(name) {
                known.rules.preferred.insert(subject, zones.clone());
            }
        }
        known
    }

    fn damage(&self) -> Option<String> {
        let key = self.damaged.as_ref()?;
        Some(format!("the cluster's record {key:?} is damaged; set it anew with `onefold zone`"))
    }
}
