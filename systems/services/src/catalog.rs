//! The services as far as this node knows them, followed by a watch of the system keyspace.
//!
//! It may lag, and never goes back: each watch begins with a linearizable read. No decision relies on it alone,
//! since views change by test-and-set.
//!
//! A service with a damaged record stays as this node knew it last. A node that never knew it does not start it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use onefold_kv::{Event, EventKind, KvError, WatchRequest};
use onefold_pair::View;
use onefold_records::{Applied, Follower, follow};
use onefold_types::Revision;
use onefold_worker::Worker;
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::options::decode_tagged;
use crate::store::{
    Deployment, ENTRIES, FAIL_OVERS, LOG_SHARDS, PREFIX, PROFILES, Profile, Store, VIEWS, decode,
};

/// How long this node may take to learn of a service that another one has named.
const LAG_MAX: Duration = Duration::from_secs(5);

/// A service that is deployed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Known {
    pub(crate) deployment: Deployment,
    pub(crate) view: View,
    /// How often a backup took over.
    pub(crate) fail_overs: u64,
    /// Which keyspace has its log, if it is durable.
    pub(crate) log_shard: u16,
    pub(crate) profile: Profile,
}

/// All services by name.
pub(crate) type Services = BTreeMap<String, Known>;

/// By service, the error for one of its records that cannot be read.
pub(crate) type Damage = BTreeMap<String, KvError>;

/// The records of one kind, by service.
type Records<T> = BTreeMap<String, Result<T, KvError>>;

/// The services as this node knows them now. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Catalog {
    current: Arc<watch::Sender<Arc<Services>>>,
    /// Whether the services were read since this process started.
    is_read: Arc<watch::Sender<bool>>,
    damage: Arc<Mutex<Damage>>,
}

impl Default for Catalog {
    fn default() -> Self {
        Self {
            current: Arc::new(watch::Sender::new(Arc::default())),
            is_read: Arc::new(watch::Sender::new(false)),
            damage: Arc::default(),
        }
    }
}

#[derive(Default)]
struct Learned {
    entries: Records<Deployment>,
    views: Records<View>,
    fail_overs: Records<u64>,
    log_shards: Records<u16>,
    profiles: Records<Profile>,
}

impl Learned {
    async fn read(store: &Store) -> Result<(Self, Revision), KvError> {
        let (pairs, revision) = store.all().await?;
        let mut learned = Self::default();
        for (key, value) in &pairs {
            learned.learn(key, Some(value));
        }
        Ok((learned, revision))
    }

    fn learn(&mut self, key: &[u8], value: Option<&[u8]>) {
        let Ok(key) = std::str::from_utf8(key) else { return };
        if let Some(name) = key.strip_prefix(ENTRIES) {
            set(&mut self.entries, name, key, value);
        } else if let Some(name) = key.strip_prefix(VIEWS) {
            set(&mut self.views, name, key, value);
        } else if let Some(name) = key.strip_prefix(FAIL_OVERS) {
            set(&mut self.fail_overs, name, key, value);
        } else if let Some(name) = key.strip_prefix(LOG_SHARDS) {
            set(&mut self.log_shards, name, key, value);
        } else if let Some(name) = key.strip_prefix(PROFILES) {
            if let Some(value) = value {
                self.profiles.insert(name.to_owned(), decode_tagged(key.as_bytes(), value));
            } else {
                self.profiles.remove(name);
            }
        }
    }

    /// What was known `before` stands in for damaged records.
    fn services(&self, before: &Services) -> Services {
        let mut services = Services::new();
        for name in self.entries.keys() {
            if let Some(known) = self.service(name, before.get(name)) {
                services.insert(name.clone(), known);
            }
        }
        services
    }

    fn service(&self, name: &str, before: Option<&Known>) -> Option<Known> {
        let deployment = match self.entries.get(name)? {
            Ok(deployment) => deployment,
            Err(_) => &before?.deployment,
        };
        let before = before.filter(|known| known.deployment.token == deployment.token);
        let view = match self.views.get(name)? {
            Ok(view) => *view,
            Err(_) => before?.view,
        };
        let log_shard = match self.log_shards.get(name) {
            None => 0,
            Some(Ok(shard)) => *shard,
            Some(Err(_)) => before?.log_shard,
        };
        let profile = match self.profiles.get(name) {
            None => Profile::default(),
            Some(Ok(profile)) => profile.clone(),
            Some(Err(_)) => before?.profile.clone(),
        };
        // It is only shown, and the next fail-over writes it anew.
        let fail_overs = match self.fail_overs.get(name) {
            Some(Ok(count)) => *count,
            Some(Err(_)) | None => 0,
        };
        Some(Known { deployment: deployment.clone(), view, fail_overs, log_shard, profile })
    }

    fn damage(&self) -> Damage {
        let mut damage = Damage::new();
        add_damage(&mut damage, &self.entries);
        add_damage(&mut damage, &self.views);
        add_damage(&mut damage, &self.log_shards);
        add_damage(&mut damage, &self.profiles);
        damage
    }
}

fn set<T: for<'a> serde::Deserialize<'a>>(
    records: &mut Records<T>,
    name: &str,
    key: &str,
    value: Option<&[u8]>,
) {
    if let Some(value) = value {
        records.insert(name.to_owned(), decode(key.as_bytes(), value));
    } else {
        records.remove(name);
    }
}

fn add_damage<T>(damage: &mut Damage, records: &Records<T>) {
    for (name, record) in records {
        if let Err(error) = record {
            damage.insert(name.clone(), error.clone());
        }
    }
}

impl Catalog {
    pub(crate) fn get(&self) -> Arc<Services> {
        Arc::clone(&self.current.borrow())
    }

    /// The services with every change that was acknowledged, and the revision that they are from.
    pub(crate) async fn read(&self, store: &Store) -> Result<(Services, Revision), KvError> {
        let (learned, revision) = Learned::read(store).await?;
        Ok((learned.services(&self.get()), revision))
    }

    /// The services with a damaged record, whether this node knows them or not.
    pub(crate) fn damage(&self) -> Damage {
        self.damage.lock().clone()
    }

    /// Comes before the services are replaced, so that nobody takes a damaged one for gone.
    fn note_damage(&self, learned: &Learned) {
        *self.damage.lock() = learned.damage();
    }

    /// Waits until the services are known. False if that takes too long.
    pub(crate) async fn is_read_within(&self, timeout: Duration) -> bool {
        let mut is_read = self.is_read.subscribe();
        let reading = is_read.wait_for(|is_read| *is_read);
        matches!(tokio::time::timeout(timeout, reading).await, Ok(Ok(_)))
    }

    /// What is known of a deployment that another node has named.
    pub(crate) async fn await_known(&self, deployment: &Deployment) -> Result<Known, String> {
        let name = &deployment.name;
        let mut news = self.subscribe();
        let identity = |of: &Deployment| (of.token, of.mode, of.memory_bytes_max);
        let is_same = |known: &Known| identity(&known.deployment) == identity(deployment);
        let knows = |all: &Arc<Services>| all.get(name).is_some_and(is_same);
        match tokio::time::timeout(LAG_MAX, news.wait_for(knows)).await {
            Ok(Ok(services)) => Ok(services[name].clone()),
            _ => Err("this node does not know the service".to_owned()),
        }
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<Arc<Services>> {
        self.current.subscribe()
    }

    /// Follows the services for as long as the future is polled.
    pub(crate) async fn follow(&self, store: &Store, worker: &Worker) {
        let follower = CatalogFollower { catalog: self, store, learned: Learned::default() };
        follow(store.kv(), follower, worker).await;
    }
}

struct CatalogFollower<'a> {
    catalog: &'a Catalog,
    store: &'a Store,
    learned: Learned,
}

impl CatalogFollower<'_> {
    fn services(&self) -> Services {
        self.catalog.note_damage(&self.learned);
        self.learned.services(&self.catalog.get())
    }
}

impl Follower for CatalogFollower<'_> {
    type Error = KvError;

    fn watched(&self) -> WatchRequest {
        WatchRequest::prefix(PREFIX)
    }

    async fn load(&mut self) -> Result<Revision, KvError> {
        let (learned, revision) = Learned::read(self.store).await?;
        self.learned = learned;
        self.catalog.current.send_replace(Arc::new(self.services()));
        self.catalog.is_read.send_replace(true);
        Ok(revision)
    }

    fn apply(&mut self, events: &[Event]) -> Result<Applied, KvError> {
        for event in events {
            let is_put = event.kind == EventKind::Put;
            self.learned.learn(&event.kv.key, is_put.then_some(&event.kv.value[..]));
        }
        // A view that is written unchanged is no news.
        let services = self.services();
        if services != *self.catalog.get() {
            self.catalog.current.send_replace(Arc::new(services));
        }
        Ok(Applied::Done)
    }

    fn damage(&self) -> Option<String> {
        self.catalog.damage().into_values().next().map(|error| error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use onefold_pair::Epoch;
    use onefold_types::{NodeId, Timestamp};

    use super::*;

    fn deploy(learned: &mut Learned, name: &str) {
        let deployment = Deployment {
            name: name.to_owned(),
            token: 7,
            port: 9000,
            mode: Default::default(),
            protocol: Default::default(),
            module: Default::default(),
            memory_bytes_max: None,
            deployed: Timestamp(1),
            problem: None,
        };
        let view = View { epoch: Epoch(3), primary: NodeId(1), backup: None };
        for (prefix, value) in [
            (ENTRIES, serde_json::to_vec(&deployment).unwrap()),
            (VIEWS, serde_json::to_vec(&view).unwrap()),
            (LOG_SHARDS, b"2".to_vec()),
        ] {
            learned.learn(format!("{prefix}{name}").as_bytes(), Some(value.as_slice()));
        }
    }

    #[test]
    fn a_damaged_record_neither_ends_a_service_nor_starts_it_wrongly() {
        for prefix in [ENTRIES, VIEWS, LOG_SHARDS, PROFILES] {
            let mut learned = Learned::default();
            deploy(&mut learned, "bank");
            deploy(&mut learned, "other");
            let before = learned.services(&Services::new());
            assert_eq!(before.len(), 2);

            let key = format!("{prefix}bank");
            learned.learn(key.as_bytes(), Some(b"{".as_slice()));
            assert_eq!(learned.services(&before), before);
            let after_restart: Vec<String> =
                learned.services(&Services::new()).into_keys().collect();
            assert_eq!(after_restart, ["other"]);
            assert!(learned.damage()["bank"].to_string().contains(&key));

            learned.learn(key.as_bytes(), None);
            assert!(learned.damage().is_empty());
        }
    }
}
