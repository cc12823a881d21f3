//! Reconciles this node's replicas with the views, and sees to it that every service has a primary and a backup.

mod activate;
mod appoint;
mod probes;
mod reconfigure;
mod roster;
mod suspects;
mod watched;
mod zones;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use futures::future::join_all;
use onefold_pair::{Base, Installed, Log, Mode, View};
use onefold_replica::{LivenessMap, LivenessWatch};
use onefold_types::NodeId;
use onefold_worker::spawn;
use parking_lot::Mutex;
use tokio::sync::{RwLock, RwLockReadGuard, mpsc};
use tokio_util::sync::CancellationToken;

use self::roster::Roster;
use self::suspects::Suspects;
use self::watched::Watched;
use crate::catalog::{Catalog, Known, Services};
use crate::context::Context;
use crate::host::{Member, MemberEnd, Start, StartRole, SupervisorRequest};
use crate::methods::ModuleFile;
use crate::placement::{Preferences, Topology};
use crate::state::journal::{Journal, LogKeyspaces};
use crate::state::saved::SavedStates;
use crate::state::transfer;
use crate::store::Deployment;

/// How often replicas are told that time passes.
const TICK: Duration = Duration::from_millis(50);

/// How often this node's services are looked at when nothing happens.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// How long a backup may take to lead when this node stops.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a node is not asked again to take a replica after it failed to.
const REFUSAL_PAUSE: Duration = Duration::from_secs(5);

const STOPS: &str = "this node stops";

/// Who leads the system group, as far as a node knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SystemLeader {
    /// The node itself.
    This,
    /// Another node.
    Other,
    /// Nobody: there is no majority, or the node is cut off from it.
    Unknown,
}

/// What is done for a service in the background. Each may wait for long, and holds up no other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Work {
    TakeUp,
    AddBackup,
    ReplaceBackup,
    Appoint,
}

/// The right to begin a replica. A graceful shutdown waits until it is dropped, and so saves that replica's state.
struct Admission<'a> {
    _shared: RwLockReadGuard<'a, ()>,
}

/// The replicas of a node, and what it takes to keep them.
pub(crate) struct Supervisor {
    pub(crate) context: Arc<Context>,
    pub(crate) catalog: Catalog,
    roster: Mutex<Arc<Roster>>,
    pub(crate) members: Mutex<BTreeMap<String, Arc<Member>>>,
    pub(crate) topology: Mutex<Topology>,
    pub(crate) preferences: Mutex<Arc<Preferences>>,
    /// Since when each primary here or its backup has been in the wrong zone, or has last tried to move.
    misplaced_since: Mutex<BTreeMap<String, Instant>>,
    pub(crate) requests: mpsc::Sender<(String, SupervisorRequest)>,
    /// What is under way, and for which service.
    busy: Mutex<BTreeSet<(String, Work)>>,
    /// Nodes that could not take a replica lately.
    refused: Mutex<BTreeMap<(String, NodeId), Instant>>,
    /// By service, the view of which no member has the state, and since when.
    abandoned: Mutex<BTreeMap<String, (View, Instant)>>,
    pub(crate) watched: Watched,
    /// The nodes whose beats do not arrive, among those that are watched or share a group with this one.
    silent: Mutex<BTreeSet<NodeId>>,
    /// The nodes that answer no call, among those that are probed.
    unreachable: Mutex<BTreeSet<NodeId>>,
    suspects: Suspects,
    leader: Box<dyn Fn() -> SystemLeader + Send + Sync>,
    /// Where durable logs are.
    pub(crate) logs: LogKeyspaces,
    pub(crate) states: SavedStates,
    /// Whether this node stops: then it takes up nothing more.
    leaves: AtomicBool,
    /// Each [`Admission`] holds it for reading.
    admissions: RwLock<()>,
}

impl Supervisor {
    pub(crate) fn new(
        context: Arc<Context>,
        requests: mpsc::Sender<(String, SupervisorRequest)>,
        leader: Box<dyn Fn() -> SystemLeader + Send + Sync>,
        liveness: LivenessWatch,
        logs: LogKeyspaces,
        states: SavedStates,
    ) -> Arc<Self> {
        Arc::new(Self {
            context,
            catalog: Catalog::default(),
            roster: Mutex::default(),
            members: Mutex::default(),
            topology: Mutex::default(),
            preferences: Mutex::default(),
            misplaced_since: Mutex::default(),
            requests,
            busy: Mutex::default(),
            refused: Mutex::default(),
            abandoned: Mutex::default(),
            watched: Watched::new(liveness),
            silent: Mutex::default(),
            unreachable: Mutex::default(),
            suspects: Suspects::default(),
            leader,
            logs,
            states,
            leaves: AtomicBool::new(false),
            admissions: RwLock::default(),
        })
    }

    /// The replica of a service on this node, if it has one that has not ended.
    pub(crate) fn member(&self, service: &str) -> Option<Arc<Member>> {
        self.members.lock().get(service).filter(|member| member.end().is_none()).cloned()
    }

    /// The roster of the present catalog.
    fn roster(&self) -> Arc<Roster> {
        let mut roster = self.roster.lock();
        let services = self.catalog.get();
        if !Arc::ptr_eq(&roster.services, &services) {
            *roster = Arc::new(Roster::new(self.context.node, services));
        }
        Arc::clone(&roster)
    }

    /// The nodes that are known to be silent or unreachable. That includes the members of this node's services,
    /// and on the leader of the system group those of all services. Any other node may be dead and not be here.
    fn missed(&self) -> BTreeSet<NodeId> {
        let mut missed = self.silent.lock().clone();
        missed.extend(self.unreachable.lock().iter());
        missed
    }

    /// The [missed](Self::missed) nodes, without those that may only be behind a broken link.
    pub(crate) fn absent(&self) -> BTreeSet<NodeId> {
        let mut absent = self.missed();
        absent.retain(|node| !self.suspects.is_excused(*node));
        absent
    }

    /// All replicas here.
    pub(crate) fn all(&self) -> Vec<Arc<Member>> {
        self.members.lock().values().cloned().collect()
    }

    /// Works until it shall stop.
    pub(crate) async fn run(
        self: Arc<Self>,
        mut requests: mpsc::Receiver<(String, SupervisorRequest)>,
        mut lives: tokio::sync::watch::Receiver<LivenessMap>,
        stop: CancellationToken,
    ) {
        let mut news = self.catalog.subscribe();
        let mut looks = tokio::time::interval(LOOK_INTERVAL);
        looks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut ticks = tokio::time::interval(TICK);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let (mut known, mut tick) = (LivenessMap::new(), 0);
        loop {
            let has_members = !self.members.lock().is_empty();
            tokio::select! {
                () = stop.cancelled() => return,
                _ = ticks.tick(), if has_members => {
                    tick += 1;
                    let is_cut_off = (self.leader)() == SystemLeader::Unknown;
                    for member in self.all() {
                        if is_cut_off {
                            member.keep_contact();
                        }
                        member.tick(tick);
                    }
                    continue;
                }
                _ = lives.changed() => {
                    let now = lives.borrow_and_update().clone();
                    self.notify_liveness(&known, &now);
                    known = now;
                }
                Some((service, request)) = requests.recv() => {
                    if let (SupervisorRequest::Count, Some(known)) = (request, self.catalog.get().get(&service)) {
                        let (store, count) = (self.context.store.clone(), known.fail_overs + 1);
                        spawn(async move {
                            if let Err(error) = store.count(&service, count).await {
                                tracing::debug!(service, "a fail-over is not counted: {error}");
                            }
                        });
                    }
                }
                _ = looks.tick() => {}
                () = self.suspects.news() => {}
                _ = news.changed() => drop(news.borrow_and_update()),
            }
            self.reconcile(&known);
        }
    }

    /// Tells the replicas which nodes fell silent or restarted. A silent one in another zone is [examined](suspects) first.
    fn notify_liveness(&self, before: &LivenessMap, now: &LivenessMap) {
        let deaths = |lives: &LivenessMap, node| lives.get(node).map_or(0, |life| life.deaths);
        for (node, life) in now.iter().filter(|(node, life)| life.deaths > deaths(before, *node)) {
            if !life.is_down || !self.may_be_relayed(*node) {
                self.all().iter().for_each(|member| member.node_down(*node));
            }
            if self.watched.contains(*node) {
                // This node's watch of the views may be waiting at that node, or at one that died with it.
                let store = self.context.store.clone();
                spawn(async move { store.find_holder().await });
            }
        }
    }

    /// Looks at the services that concern this node, and begins what is to be done.
    fn reconcile(self: &Arc<Self>, lives: &LivenessMap) {
        if self.leaves.load(Ordering::Relaxed) {
            return;
        }
        let roster = self.roster();
        self.remove_ended(&roster.services);
        let silent = lives.iter().filter(|(_, life)| life.is_down);
        *self.silent.lock() = silent.map(|(node, _)| *node).collect();
        self.examine_suspects(&self.missed());
        let absent = self.absent();
        for member in self.all() {
            if let Some(known) = roster.services.get(&member.deployment.name) {
                self.check_member(known, member, &absent);
            }
        }
        for known in &roster.own {
            known.view.members().for_each(|node| self.watched.add(node, Duration::ZERO));
            let name = &known.deployment.name;
            if self.member(name).is_none() {
                let taking_up = Arc::clone(self).activate(known.clone(), absent.clone());
                self.begin(name, Work::TakeUp, taking_up);
            }
        }
        self.check_abandoned(&roster, &absent);
        self.watched.expire();
    }

    /// Tells a replica what it cannot hear from its partner, and finds a primary its backup.
    fn check_member(
        self: &Arc<Self>,
        known: &Known,
        member: Arc<Member>,
        absent: &BTreeSet<NodeId>,
    ) {
        member.budget.set_seconds(known.profile.compute_seconds);
        if member.view().is_some_and(|view| view.epoch < known.view.epoch) {
            member.ask_store();
        }
        if let Some(partner) = member.partner() {
            self.watched.add(partner, Duration::ZERO);
            member.expect_relay(self.may_be_relayed(partner));
            if absent.contains(&partner) {
                member.node_down(partner);
            }
        }
        let is_moving = member.leads() && self.leave_if_asked(&member, absent);
        if !is_moving {
            self.return_if_misplaced(&member, absent);
        }
        if !is_moving && member.wants_backup() {
            let adding = Arc::clone(self).add_backup(known.clone(), member, absent.clone());
            self.begin(&known.deployment.name, Work::AddBackup, adding);
        }
    }

    /// Lets go of replicas that ended, and ends those of services that are gone.
    fn remove_ended(&self, services: &Services) {
        self.members.lock().retain(|name, member| {
            let is_deployed = services
                .get(name)
                .is_some_and(|known| known.deployment.token == member.deployment.token);
            if !is_deployed {
                member.finish(MemberEnd::Replaced);
            }
            member.end().is_none()
        });
        self.refused.lock().retain(|_, at| at.elapsed() < REFUSAL_PAUSE);
        self.misplaced_since.lock().retain(|name, _| services.contains_key(name));
    }

    /// Moves a primary or its backup away from a node that shall hold nothing any more. Says whether
    /// something is under way.
    fn leave_if_asked(self: &Arc<Self>, member: &Arc<Member>, absent: &BTreeSet<NodeId>) -> bool {
        let (own, leaving) = (self.context.node, self.topology.lock().leaving.clone());
        let Some(backup) = member.view().and_then(|view| view.backup) else { return false };
        if leaving.contains(&backup) {
            // It is replaced by one that stays, if there is one.
            let (supervisor, primary, absent) =
                (Arc::clone(self), Arc::clone(member), absent.clone());
            self.begin(&member.deployment.name, Work::ReplaceBackup, async move {
                if supervisor.choose(&primary.deployment.name, absent, Some(own)).await.is_some()
                    && primary.leads()
                {
                    primary.node_down(backup);
                }
            });
            return true;
        }
        let is_leaving = leaving.contains(&own);
        if is_leaving {
            member.hand_over();
        }
        is_leaving
    }

    /// Does something for a service, unless that is under way.
    fn begin(
        self: &Arc<Self>,
        name: &str,
        kind: Work,
        work: impl Future<Output = ()> + Send + 'static,
    ) {
        let (supervisor, key) = (Arc::clone(self), (name.to_owned(), kind));
        if !self.busy.lock().insert(key.clone()) {
            return;
        }
        spawn(async move {
            work.await;
            supervisor.busy.lock().remove(&key);
        });
    }

    /// The durable log of a service that has one.
    pub(crate) async fn journal(&self, known: &Known) -> Result<Option<Journal>, String> {
        let (Deployment { mode, token, .. }, peers) = (&known.deployment, &self.context.peers);
        match mode {
            Mode::Pair => Ok(None),
            Mode::Durable => self.logs.journal(peers, known.log_shard, *token).await.map(Some),
        }
    }

    /// Makes another node the backup.
    async fn add_backup(
        self: Arc<Self>,
        known: Known,
        member: Arc<Member>,
        mut excluded: BTreeSet<NodeId>,
    ) {
        let name = &member.deployment.name;
        let refused = self.refused.lock().clone();
        excluded
            .extend(refused.keys().filter(|(service, _)| service == name).map(|(_, node)| *node));
        let (Some(to), Some(view)) =
            (self.choose(name, excluded, Some(self.context.node)).await, member.view())
        else {
            return;
        };
        let module =
            ModuleFile::of(&member.deployment, member.module().unwrap_or(known.deployment.module));
        // Before the image is taken, since the log behind it is kept until the node has installed it.
        if member.unless_ended(self.context.modules.prepare(to, &module)).await.is_none() {
            return;
        }
        self.watched.add(to, Duration::ZERO);
        let Some(base) = member.image().await else { return };
        member.promise(Some(base.state.mark().position));
        match transfer::send(&self.context, to, &known.deployment, view, &base).await {
            Ok(Some(installed)) if member.invite(to, installed) => {
                tracing::info!(service = name, node = %to, "has a new backup");
            }
            Ok(_) => tracing::debug!(service = name, node = %to, "the backup came too late"),
            Err(error) => {
                tracing::warn!(service = name, node = %to, "cannot be the backup: {error}");
                self.refused.lock().insert((name.clone(), to), Instant::now());
            }
        }
        member.promise(None);
    }

    /// Admits a new replica, unless this node stops.
    async fn admit(&self) -> Option<Admission<'_>> {
        let admission = Admission { _shared: self.admissions.read().await };
        (!self.leaves.load(Ordering::Relaxed)).then_some(admission)
    }

    /// Runs a replica on this node, in the place of one that was there and gives way.
    fn host(&self, _: &Admission<'_>, deployment: Deployment, start: Start) -> Option<Arc<Member>> {
        let name = deployment.name.clone();
        let (StartRole::Primary { view, .. } | StartRole::Backup { view }) = start.role;
        self.watched.add(view.primary, Duration::ZERO);
        let mut members = self.members.lock();
        if let Some(former) = members.get(&name) {
            if former.deployment.token == deployment.token
                && !former.yield_to(view, start.service.mark())
            {
                return None;
            }
            former.finish(MemberEnd::Replaced);
        }
        let context = Arc::clone(&self.context);
        let seconds = self.catalog.get().get(&name).and_then(|known| known.profile.compute_seconds);
        match Member::start(context, deployment, start, self.requests.clone()) {
            Ok(member) => {
                member.budget.set_seconds(seconds);
                members.insert(name, Arc::clone(&member));
                Some(member)
            }
            Err(error) => {
                tracing::warn!(service = name, "no thread for a service: {error}");
                None
            }
        }
    }

    /// Hosts a state that a primary sent, to become the backup.
    pub(crate) async fn become_backup(
        &self,
        deployment: Deployment,
        view: View,
        base: Base,
    ) -> Result<Option<Installed>, String> {
        let journal = match deployment.mode {
            Mode::Pair => None,
            Mode::Durable => self.journal(&self.catalog.await_known(&deployment).await?).await?,
        };
        let service = transfer::install(&self.context, &deployment, base).await?;
        let log = Log::after(service.mark());
        let start = Start { service, log, role: StartRole::Backup { view }, journal };
        let admission = self.admit().await.ok_or(STOPS)?;
        let member = self.host(&admission, deployment, start);
        Ok(member.and_then(|member| member.installed()))
    }

    /// Bytes of memory that [`Self::leave`] writes to disk.
    pub(crate) fn state_bytes(&self) -> u64 {
        let kept = self.all().into_iter().filter(|member| member.journal.is_none());
        kept.map(|member| member.report().memory_bytes).sum()
    }

    /// Ends all replicas in order: backups take over where there are some, and what is here is kept for the
    /// next start.
    pub(crate) async fn leave(&self) {
        self.leaves.store(true, Ordering::Relaxed);
        drop(self.admissions.write().await);
        let members = self.all();
        let handing =
            members.iter().filter(|it| it.leads() && it.has_backup()).map(|member| async {
                member.hand_over();
                let until = Instant::now() + HAND_OVER_TIMEOUT;
                while member.leads() && Instant::now() < until {
                    tokio::time::sleep(Duration::from_millis(5)).await;
                }
            });
        join_all(handing).await;
        let keeping = members.into_iter().map(|member| async move {
            if member.journal.is_some() {
                // It goes on from its log, which this state may be ahead of.
                return member.finish(MemberEnd::Replaced);
            }
            let Some((epoch, base)) = member.stop().await else { return };
            let (states, deployment) = (self.states.clone(), member.deployment.clone());
            let name = deployment.name.clone();
            let kept = tokio::task::spawn_blocking(move || states.save(&deployment, epoch, &base));
            if let Ok(Err(error)) = kept.await {
                tracing::warn!(service = name, "its state is not kept on this node: {error}");
            }
        });
        join_all(keeping).await;
    }

    /// Writes down what went wrong with a service, or that it is over.
    async fn set_problem(&self, deployment: &Deployment, problem: Option<String>) {
        let name = &deployment.name;
        if let Some(problem) = &problem {
            tracing::warn!(service = name, "{problem}");
        }
        let note = |stored: &mut Deployment| stored.problem.clone_from(&problem);
        if deployment.problem != problem
            && let Err(error) = self.context.store.update(deployment, note).await
        {
            tracing::debug!(service = name, "writing down what went wrong: {error}");
        }
    }
}
