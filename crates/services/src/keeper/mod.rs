//! Keeps the replicas on this node as the views say, and each service served by somebody.

mod take_up;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use futures::future::{BoxFuture, join_all};
use onefold_kv::Kv;
use onefold_pair::limits::ABANDONED_MS;
use onefold_pair::{Base, Installed, Log, Mode, View};
use onefold_replica::Lives;
use onefold_types::NodeId;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use crate::catalog::{Catalog, Known, Services};
use crate::context::Context;
use crate::host::{Member, MemberEnd, Start, StartRole, Wish};
use crate::placement::{Neighbourhood, choose};
use crate::state::journal::Journal;
use crate::state::kept::States;
use crate::state::transfer;
use crate::store::Deployment;

/// How often replicas are told that time passes.
const TICK: Duration = Duration::from_millis(50);

/// How often all services are looked at when nothing happens.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// How long a backup may take to lead when this node stops.
const HAND_OVER_PATIENCE: Duration = Duration::from_secs(1);

/// How long a node is not asked again to take a replica after it failed to.
const REFUSAL_PAUSE: Duration = Duration::from_secs(5);

/// How long the members of a durable service are waited for: its log has all that they have.
const DURABLE_ABANDONED_MS: u64 = 3_000;

/// The replicas of a node, and what it takes to keep them.
pub(crate) struct Keeper {
    pub(crate) context: Arc<Context>,
    pub(crate) catalog: Catalog,
    pub(crate) members: Mutex<BTreeMap<String, Arc<Member>>>,
    pub(crate) neighbourhood: Mutex<Neighbourhood>,
    pub(crate) wishes: mpsc::Sender<(String, Wish)>,
    /// Services for which something is under way.
    busy: Mutex<BTreeSet<String>>,
    /// Nodes that could not take a replica lately.
    refused: Mutex<BTreeMap<(String, NodeId), Instant>>,
    /// Since when a service has nobody who runs it.
    abandoned: Mutex<BTreeMap<String, Instant>>,
    /// The nodes that are silent.
    silent: Mutex<BTreeSet<NodeId>>,
    /// Whether this node decides for services that nobody runs.
    leads: Box<dyn Fn() -> bool + Send + Sync>,
    /// Where durable logs are.
    journals: Journals,
    pub(crate) states: States,
    /// Whether this node stops: then it takes up nothing more.
    leaves: AtomicBool,
}

/// Finds the keyspace for durable logs, and makes it if there is none.
pub type Journals = Box<dyn Fn() -> BoxFuture<'static, Result<Arc<dyn Kv>, String>> + Send + Sync>;

impl Keeper {
    pub(crate) fn new(
        context: Arc<Context>,
        wishes: mpsc::Sender<(String, Wish)>,
        leads: Box<dyn Fn() -> bool + Send + Sync>,
        journals: Journals,
        states: States,
    ) -> Arc<Self> {
        Arc::new(Self {
            context,
            catalog: Catalog::default(),
            members: Mutex::default(),
            neighbourhood: Mutex::default(),
            wishes,
            busy: Mutex::default(),
            refused: Mutex::default(),
            abandoned: Mutex::default(),
            silent: Mutex::default(),
            leads,
            journals,
            states,
            leaves: AtomicBool::new(false),
        })
    }

    /// The replica of a service on this node, if it has one that has not ended.
    pub(crate) fn member(&self, service: &str) -> Option<Arc<Member>> {
        self.members.lock().get(service).filter(|member| member.end().is_none()).cloned()
    }

    /// The nodes that are silent.
    pub(crate) fn down(&self) -> BTreeSet<NodeId> {
        self.silent.lock().clone()
    }

    /// All replicas here.
    pub(crate) fn all(&self) -> Vec<Arc<Member>> {
        self.members.lock().values().cloned().collect()
    }

    /// Works until it shall stop.
    pub(crate) async fn run(
        self: Arc<Self>,
        mut wishes: mpsc::Receiver<(String, Wish)>,
        mut lives: tokio::sync::watch::Receiver<Lives>,
        stop: CancellationToken,
    ) {
        let mut news = self.catalog.subscribe();
        let mut looks = tokio::time::interval(LOOK_INTERVAL);
        looks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut ticks = tokio::time::interval(TICK);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let (mut known, mut tick) = (Lives::new(), 0);
        loop {
            let has_members = !self.members.lock().is_empty();
            tokio::select! {
                () = stop.cancelled() => return,
                _ = ticks.tick(), if has_members => {
                    tick += 1;
                    self.all().iter().for_each(|member| member.tick(tick));
                    continue;
                }
                _ = lives.changed() => {
                    let now = lives.borrow_and_update().clone();
                    self.tell(&known, &now);
                    known = now;
                }
                Some((service, wish)) = wishes.recv() => {
                    if let (Wish::Count, Some(known)) = (wish, self.catalog.get().get(&service)) {
                        let (store, count) = (self.context.store.clone(), known.fail_overs + 1);
                        tokio::spawn(async move {
                            if let Err(error) = store.count(&service, count).await {
                                tracing::debug!(service, "a fail-over is not counted: {error}");
                            }
                        });
                    }
                }
                _ = looks.tick() => {}
                _ = news.changed() => drop(news.borrow_and_update()),
            }
            self.look(&known);
        }
    }

    /// Tells the replicas which nodes fell silent or restarted.
    fn tell(&self, before: &Lives, now: &Lives) {
        let deaths = |lives: &Lives, node| lives.get(node).map_or(0, |life| life.deaths);
        for node in now.keys().filter(|node| deaths(now, node) > deaths(before, node)) {
            self.all().iter().for_each(|member| member.node_down(*node));
        }
    }

    /// Looks at each service, and begins what is to be done.
    fn look(self: &Arc<Self>, lives: &Lives) {
        if self.leaves.load(Ordering::Relaxed) {
            return;
        }
        let services = self.catalog.get();
        self.tidy(&services);
        let down: BTreeSet<NodeId> =
            lives.iter().filter(|(_, life)| life.is_down).map(|(node, _)| *node).collect();
        self.silent.lock().clone_from(&down);
        let own = self.context.node;
        for (name, known) in services.iter() {
            match self.member(name) {
                Some(member) if member.leads() && self.leave_if_asked(&member) => {}
                Some(member) if member.wants_backup() => {
                    self.begin(
                        name,
                        Self::add_backup(Arc::clone(self), known.clone(), member, down.clone()),
                    );
                }
                Some(_) => {}
                None if known.view.primary == own || known.view.backup == Some(own) => {
                    let is_given_up = self.is_given_up(known, &down);
                    self.begin(name, Self::take_up(Arc::clone(self), known.clone(), is_given_up));
                }
                None => {}
            }
            self.appoint(known, &services, &down);
        }
    }

    /// Lets go of replicas that ended, and ends those of services that are gone.
    fn tidy(&self, services: &Services) {
        self.members.lock().retain(|name, member| {
            let is_deployed = services
                .get(name)
                .is_some_and(|known| known.deployment.token == member.deployment.token);
            if !is_deployed {
                member.finish(MemberEnd::Replaced);
            }
            member.end().is_none()
        });
        self.abandoned.lock().retain(|name, _| services.contains_key(name));
        self.refused.lock().retain(|_, at| at.elapsed() < REFUSAL_PAUSE);
    }

    /// Moves a primary or its backup away from a node that shall hold nothing any more. Says whether
    /// something is under way.
    fn leave_if_asked(&self, member: &Arc<Member>) -> bool {
        let leaving = self.neighbourhood.lock().leaving.clone();
        let Some(backup) = member.view().and_then(|view| view.backup) else { return false };
        if leaving.contains(&backup) {
            // It is replaced by one that stays.
            member.node_down(backup);
            return true;
        }
        let is_leaving = leaving.contains(&self.context.node);
        if is_leaving {
            member.hand_over();
        }
        is_leaving
    }

    /// Does something for a service, unless something is under way.
    fn begin(self: &Arc<Self>, name: &str, work: impl Future<Output = ()> + Send + 'static) {
        if !self.busy.lock().insert(name.to_owned()) {
            return;
        }
        let (keeper, name) = (Arc::clone(self), name.to_owned());
        tokio::spawn(async move {
            work.await;
            keeper.busy.lock().remove(&name);
        });
    }

    /// Whether nobody can be waited for any more who may have the state of a service: its members are silent,
    /// or forgot it.
    fn is_given_up(&self, known: &Known, down: &BTreeSet<NodeId>) -> bool {
        let View { primary, backup, epoch } = known.view;
        let name = &known.deployment.name;
        let is_here = self.member(name).is_some();
        let is_gone = |node: NodeId| match node == self.context.node {
            true => !is_here,
            false => down.contains(&node),
        };
        let mut abandoned = self.abandoned.lock();
        if !is_gone(primary) || !backup.is_none_or(is_gone) {
            abandoned.remove(name);
            return false;
        }
        let patience = match known.deployment.mode {
            // Who has served nobody yet has nothing to lose.
            _ if epoch.0 == 0 => 0,
            Mode::Durable => DURABLE_ABANDONED_MS,
            Mode::Pair => ABANDONED_MS,
        };
        let since = abandoned.entry(name.clone()).or_insert_with(Instant::now);
        since.elapsed() >= Duration::from_millis(patience)
    }

    /// Gives a service whose members are all gone another primary, which begins from a snapshot.
    fn appoint(self: &Arc<Self>, known: &Known, services: &Services, down: &BTreeSet<NodeId>) {
        let (name, view) = (&known.deployment.name, known.view);
        if view.primary == self.context.node || !self.is_given_up(known, down) || !(self.leads)() {
            return;
        }
        let neighbourhood = self.neighbourhood.lock().clone();
        let Some(node) = choose(&neighbourhood, down, services, None) else { return };
        let (store, service) = (self.context.store.clone(), name.clone());
        self.begin(name, async move {
            tracing::warn!(service, %node, "nobody runs the service any more: this node shall");
            let next = match view.epoch.0 {
                0 => View { primary: node, ..view },
                _ => view.succeeded_by(node, None),
            };
            store.replace(&service, view, next).await;
        });
    }

    /// The durable log of a service that has one.
    pub(crate) async fn journal(&self, deployment: &Deployment) -> Result<Option<Journal>, String> {
        match deployment.mode {
            Mode::Pair => Ok(None),
            Mode::Durable => {
                let kv = (self.journals)().await?;
                Ok(Some(Journal::new(kv, deployment.token)))
            }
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
        let neighbourhood = self.neighbourhood.lock().clone();
        let own = self.context.node;
        let (Some(to), Some(view)) =
            (choose(&neighbourhood, &excluded, &self.catalog.get(), Some(own)), member.view())
        else {
            return;
        };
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

    /// Runs a replica on this node, in the place of one that was there and gives way.
    pub(crate) fn host(&self, deployment: Deployment, start: Start) -> Option<Arc<Member>> {
        let name = deployment.name.clone();
        let mut members = self.members.lock();
        if let Some(former) = members.get(&name) {
            if let StartRole::Backup { view } = start.role
                && former.deployment.token == deployment.token
                && !former.give_way(view, start.service.mark())
            {
                return None;
            }
            former.finish(MemberEnd::Replaced);
        }
        let context = Arc::clone(&self.context);
        match Member::start(context, deployment, start, self.wishes.clone()) {
            Ok(member) => {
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
        if self.leaves.load(Ordering::Relaxed) {
            return Err("this node stops".to_owned());
        }
        let journal = self.journal(&deployment).await?;
        let service = transfer::install(&self.context, &deployment, base).await?;
        let log = Log::after(service.mark());
        let start = Start { service, log, role: StartRole::Backup { view }, journal };
        let member = self.host(deployment, start);
        Ok(member.and_then(|member| member.installed()))
    }

    /// Ends all replicas in order: backups take over where there are some, and what is here is kept for the
    /// next start.
    pub(crate) async fn leave(&self) {
        self.leaves.store(true, Ordering::Relaxed);
        let members = self.all();
        let handing =
            members.iter().filter(|it| it.leads() && it.has_backup()).map(|member| async {
                member.hand_over();
                let until = Instant::now() + HAND_OVER_PATIENCE;
                while member.leads() && Instant::now() < until {
                    tokio::time::sleep(Duration::from_millis(5)).await;
                }
            });
        join_all(handing).await;
        let keeping = members.into_iter().map(|member| async move {
            let Some((epoch, base)) = member.stop().await else { return };
            if member.journal.is_some() {
                // It goes on from its log, which this state may be ahead of.
                return;
            }
            let (states, deployment) = (self.states.clone(), member.deployment.clone());
            let name = deployment.name.clone();
            let kept = tokio::task::spawn_blocking(move || states.keep(&deployment, epoch, &base));
            if let Ok(Err(error)) = kept.await {
                tracing::warn!(service = name, "its state is not kept on this node: {error}");
            }
        });
        join_all(keeping).await;
    }

    /// Writes down what went wrong with a service.
    async fn note(&self, deployment: &Deployment, problem: &str) {
        let name = &deployment.name;
        tracing::warn!(service = name, "{problem}");
        let noted = Deployment { problem: Some(problem.to_owned()), ..deployment.clone() };
        if deployment.problem.as_deref() != Some(problem)
            && let Err(error) = self.context.store.update(&noted).await
        {
            tracing::debug!(service = name, "writing down what went wrong: {error}");
        }
    }
}
