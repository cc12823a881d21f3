//! The groups of the namespace as this node reaches them: the exits of the core's
//! [`Router`](onefold_files_client::router::Router).
//!
//! ```text
//! changes   readers of journals wait at a replica
//! fallback  other holders, when this node's replica hears no leader
//! full      what a group does when its nodes have no room
//! group     commands and reads of one group, here or at a holder
//! history   whether this node shares the history of the others
//! holders   the calls to those
//! load      how many requests each bucket gets
//! voters    who votes in each group
//! work      what this node does for the groups that it leads
//! ```

mod census;
mod changes;
mod fallback;
mod full;
mod group;
mod history;
mod holders;
mod load;
mod voters;
pub(crate) mod work;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Arguments;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::future::BoxFuture;
use onefold_files_client::router::{Groups, Router, Survey};
use onefold_files_namespace::{
    Command, Declined, Description, Found, Located, Lookup, ROOT, Reply, decode_answer, not_yet,
};
use onefold_replica::{Consistency, Group, Route, RoutedGroup};
use onefold_transport::{Peers, Sessions};
use onefold_types::{ClusterTime, Feature, GroupId, NodeId, SessionTag, Timestamp};
use parking_lot::RwLock;
use quick_cache::sync::Cache;
use tokio::sync::watch;

pub(crate) use self::group::GroupAccess;
use self::group::{answer_size, not_here};
use self::holders::{LookUp, LookUpMany, Propose};
pub(crate) use self::load::Load;
use crate::api::FilesError;
use crate::sessions::{Once, sessions};

/// Routes that a node remembers: more than there may be buckets.
const ROUTES_CACHED_MAX: usize = 16 << 10;

/// How long a command or a read may take, leader elections included.
const DEADLINE: Duration = Duration::from_secs(15);

/// The format level that the cluster uses; nothing while the node does not know yet.
pub type FormatLevel = watch::Receiver<Option<u32>>;

/// Where a group beside the root is, as the cluster's records say.
#[derive(Clone)]
pub struct GroupPlace {
    /// The group.
    pub group: GroupId,
    /// The nodes that shall hold it.
    pub holders: Vec<NodeId>,
    /// This node's replica, if it has one.
    pub replica: Option<Group>,
    /// Whether requests are served from that replica.
    pub is_served_here: bool,
    /// Whether it gets buckets; nothing while it is being formed.
    pub is_wanted: Option<bool>,
}

/// A group beside the root, and what tells it its route.
type Other = (Arc<GroupAccess>, watch::Sender<Route>);

/// The groups of the namespace on one node.
pub struct NamespaceGroups {
    node: NodeId,
    peers: Peers,
    pub(crate) routed: RoutedGroup,
    pub(crate) root: Arc<GroupAccess>,
    others: RwLock<BTreeMap<GroupId, Other>>,
    /// The groups that exist, and the number that the catalog gives next.
    places: RwLock<(Vec<GroupPlace>, u64)>,
    has_several: AtomicBool,
    /// Whether an operator has stopped the moves of buckets for balance.
    pub(crate) is_balancing_paused: AtomicBool,
    routes: Cache<String, (Located, Duration)>,
    pub(crate) sessions: Sessions,
    level: FormatLevel,
    pub(crate) load: Load,
    /// Gaps that this node has announced to readers of journals.
    pub(crate) journal_gaps: AtomicU64,
    /// Groups in which this node has compacted chunks since their last census. No journal tells of that.
    pub(crate) compacted: RwLock<BTreeSet<GroupId>>,
    voters: voters::KnownVoters,
    began: Instant,
}

impl NamespaceGroups {
    pub(crate) fn new(node: NodeId, routed: RoutedGroup, peers: Peers, level: FormatLevel) -> Self {
        Self {
            node,
            root: Arc::new(GroupAccess::root(routed.clone(), peers.clone())),
            peers,
            routed,
            others: RwLock::default(),
            places: RwLock::default(),
            has_several: false.into(),
            is_balancing_paused: false.into(),
            routes: Cache::new(ROUTES_CACHED_MAX),
            sessions: sessions(),
            level,
            load: Load::default(),
            journal_gaps: 0.into(),
            compacted: RwLock::default(),
            voters: Default::default(),
            began: Instant::now(),
        }
    }

    pub(crate) fn router(&self) -> Router<'_> {
        Router(self)
    }

    /// Tells where all groups beside the root are. One that is not among them is lost for good if the catalog gave
    /// it a number below `next_number`. Every node has to be told.
    pub fn place(&self, places: Vec<GroupPlace>, next_number: u64) {
        for place in &places {
            let access = self.access(place.group);
            access.fallback.set_holders(self.in_turn(&place.holders));
            if let Some(replica) = &place.replica {
                access.replica.get_or_init(|| replica.clone());
            }
        }
        for (group, (_, route)) in &*self.others.read() {
            let now = match places.iter().find(|place| place.group == *group) {
                Some(place) if place.is_served_here => Route::Local,
                place => Route::Remote(self.in_turn(place.map_or(&[], |it| &it.holders))),
            };
            route.send_if_modified(|before| std::mem::replace(before, now.clone()) != now);
        }
        *self.places.write() = (places, next_number);
    }

    /// The other holders, the nearest first. Among equals each node begins with another one.
    fn in_turn(&self, holders: &[NodeId]) -> Arc<[NodeId]> {
        let mut others: Vec<_> = holders.iter().copied().filter(|it| *it != self.node).collect();
        let first = self.node.get() as usize % others.len().max(1);
        others.rotate_left(first);
        self.peers.sort_by_preference(&mut others);
        others.into()
    }

    /// The group in which a bucket was seen last.
    pub fn group_of(&self, bucket: &str) -> GroupId {
        self.router().group_of(bucket)
    }

    /// Sizes of groups and moves of buckets; nothing without a replica of the root that can be read.
    pub async fn survey(&self) -> Option<Survey> {
        self.router().survey(self.root.replica.get()?.view()).await.ok()
    }

    /// Waits until no request is served from this node's replica of a group.
    pub async fn until_released(&self, group: GroupId) {
        if let Some(access) = self.known(group) {
            access.until_released().await;
        }
    }

    /// Whether a group was given up. Routes that were cached before still name it.
    fn is_lost(&self, group: GroupId) -> bool {
        let (places, next_number) = &*self.places.read();
        group != ROOT
            && group.catalog_number() < *next_number
            && places.iter().all(|it| it.group != group)
    }

    /// What a request is told for a group that was given up.
    fn declined_if_lost<'a>(
        &self,
        access: &GroupAccess,
        bucket: impl FnOnce() -> Option<&'a str>,
    ) -> Result<Option<Declined>, FilesError> {
        if access.has_holders() || !self.is_lost(access.id()) {
            return Ok(None);
        }
        let lost = || FilesError::Unavailable {
            reason: format!("the group {} was given up", access.id()),
        };
        bucket().map(|bucket| Some(Declined::Missing(bucket.to_owned()))).ok_or_else(lost)
    }

    /// The nodes that hold a group, as far as this one knows.
    pub(crate) fn holders(&self, group: GroupId) -> Vec<NodeId> {
        if group == ROOT {
            let mut holders = self.routed.holders();
            holders.extend(self.routed.is_local().then_some(self.node));
            holders.sort_unstable();
            return holders;
        }
        let places = self.places.read();
        places
            .0
            .iter()
            .find(|it| it.group == group)
            .map(|it| it.holders.clone())
            .unwrap_or_default()
    }

    fn known(&self, group: GroupId) -> Option<Arc<GroupAccess>> {
        match group {
            ROOT => Some(self.root.clone()),
            _ => self.others.read().get(&group).map(|(access, _)| access.clone()),
        }
    }

    /// A route may name a group before the catalog has reached this node: its calls wait for that.
    pub(crate) fn access(&self, group: GroupId) -> Arc<GroupAccess> {
        self.known(group).unwrap_or_else(|| {
            self.has_several.store(true, Ordering::Relaxed);
            let fresh = || {
                let (sender, route) = watch::channel(Route::Remote([].into()));
                (Arc::new(GroupAccess::new(group, self.peers.clone(), route)), sender)
            };
            self.others.write().entry(group).or_insert_with(fresh).0.clone()
        })
    }

    /// The groups that this node leads, each with its replica.
    pub(crate) fn led(&self) -> Vec<(Arc<GroupAccess>, Group)> {
        let others = self.others.read();
        let all = [&self.root].into_iter().chain(others.values().map(|(access, _)| access));
        all.filter_map(|access| Some((access.clone(), access.led()?.clone()))).collect()
    }

    /// Answers the nodes without a replica.
    pub(crate) fn register(self: &Arc<Self>, router: &mut onefold_transport::Router) {
        router.answer_node(LookUp, self, async |groups, _, (group, lookup, consistency, seen)| {
            let access = groups.known(group).ok_or_else(|| not_here(group))?;
            access.serve_lookup(&lookup, consistency, seen).await
        });
        router.answer_node(LookUpMany, self, async |groups, _, (group, lookups)| {
            groups.known(group).ok_or_else(|| not_here(group))?.serve_lookups(&lookups).await
        });
        router.answer_node(Propose, self, async |groups, _, (group, proposals)| {
            groups.known(group).ok_or_else(|| not_here(group))?.serve_proposals(proposals).await
        });
        load::register(self, router);
        voters::register(self, router);
    }

    /// The cluster's format level, as soon as this node has heard of it.
    pub(crate) async fn level(&self) -> Result<u32, FilesError> {
        if let Some(level) = *self.level.borrow() {
            return Ok(level);
        }
        let mut level = self.level.clone();
        let known = async { *level.wait_for(Option::is_some).await.ok()? };
        tokio::time::timeout(DEADLINE, known).await.ok().flatten().ok_or_else(|| {
            let reason = "the group system has had no leader since this node started".to_owned();
            FilesError::Unavailable { reason }
        })
    }

    /// The cluster's level as far as this node has heard; 0 before it has.
    pub(crate) fn known_level(&self) -> u32 {
        self.level.borrow().unwrap_or_default()
    }

    /// Whether the cluster's level has a feature, as far as this node has heard.
    pub fn has(&self, feature: Feature) -> bool {
        feature.is_in(self.known_level())
    }

    /// Whether the cluster's level has a feature, as soon as this node has heard of the level.
    ///
    /// # Errors
    /// `Unavailable` when that takes too long.
    pub async fn confirm(&self, feature: Feature) -> Result<bool, FilesError> {
        Ok(feature.is_in(self.level().await?))
    }

    /// Checks that the cluster's level has a feature. `what` names it in the refusal.
    pub(crate) async fn require(&self, feature: Feature, what: &str) -> Result<(), FilesError> {
        if self.confirm(feature).await? { Ok(()) } else { Err(not_yet(what)) }
    }

    /// A command in a form that every node knows.
    async fn encode(&self, command: &Command) -> Result<Bytes, FilesError> {
        if !self.has(Feature::Mounts) && command.is_of_mounts() {
            self.require(Feature::Mounts, "keeping the files of mounts").await?;
        }
        if let Some((feature, what)) = command.describe().needs {
            self.require(feature, what).await?;
        }
        match self.level().await? {
            1 => Ok(command.clone().into_former()?.encode()),
            level => Ok(command.encode_at(level)),
        }
    }
}

impl Groups for NamespaceGroups {
    fn fresh_tag(&self) -> (SessionTag, Box<dyn Send>) {
        let turn = self.sessions.turn();
        (Once::from(&turn).tag(), Box::new(turn))
    }

    fn propose<'a>(
        &'a self,
        group: GroupId,
        command: &'a Command,
        tag: SessionTag,
    ) -> BoxFuture<'a, Result<Reply, FilesError>> {
        Box::pin(async move {
            let access = self.access(group);
            if let Some(why) = self.declined_if_lost(&access, || command.bucket())? {
                return Ok(Reply::Declined(why));
            }
            let Description { is_of_user, has_small_answer, .. } = command.describe();
            if is_of_user {
                let passed = self.routed.replica().pass_write_deadline(DEADLINE).await;
                passed.map_err(|reason| FilesError::Unavailable { reason: reason.to_owned() })?;
            }
            let refusal = self.refusal(group, command)?;
            let encoded = self.encode(refusal.as_ref().unwrap_or(command)).await?;
            let size = answer_size(has_small_answer);
            decode_answer(&access.propose(encoded, tag, size).await?)
        })
    }

    fn look_up<'a>(
        &'a self,
        group: GroupId,
        lookup: &'a Arc<Lookup>,
        consistency: Consistency,
    ) -> BoxFuture<'a, Result<Found, FilesError>> {
        Box::pin(async move {
            let access = self.access(group);
            match self.declined_if_lost(&access, || lookup.bucket())? {
                Some(why) => Ok(Found::Declined(why)),
                None => access.look_up(lookup, consistency).await,
            }
        })
    }

    fn has_several(&self) -> bool {
        self.has_several.load(Ordering::Relaxed)
    }

    fn has(&self, feature: Feature) -> bool {
        Self::has(self, feature)
    }

    fn cached_route(&self, bucket: &str) -> Option<(Located, Duration)> {
        self.has_several().then(|| self.routes.get(bucket)).flatten()
    }

    fn cache_route(&self, bucket: &str, located: Located, at: Duration) {
        // Reading and writing are one step, or a reply that is late could put an older route back.
        let _one_at_a_time = self.places.write();
        if self.routes.get(bucket).is_none_or(|(known, _)| known.as_of <= located.as_of) {
            self.has_several.fetch_or(located.route.group != ROOT, Ordering::Relaxed);
            self.routes.insert(bucket.to_owned(), (located, at));
        }
    }

    fn now(&self) -> Duration {
        self.began.elapsed()
    }

    fn wall_time(&self) -> Timestamp {
        self.routed.recent_time().latest()
    }

    fn cluster_time(&self, group: GroupId) -> ClusterTime {
        let access = self.access(group);
        access.replica.get().unwrap_or(self.routed.replica()).time_or_own_clock()
    }

    fn sleep(&self, time: Duration) -> BoxFuture<'_, ()> {
        Box::pin(tokio::time::sleep(time))
    }

    fn random(&self) -> u64 {
        rand::random()
    }

    fn info(&self, message: Arguments<'_>) {
        tracing::info!("{message}");
    }
}
