//! What a standby does about its order: rounds, a switch, a promotion.

use std::time::Duration;

use onefold_admin::GetMembers;
use onefold_image::admins::kept_records;
use onefold_image::changes::Journals;
use onefold_image::methods::Condition;
use onefold_image::records::Unfinished;
use onefold_image::{
    Alike, BucketImage, Cluster, Copier, Damage, Gaps, Image, ImageError, Keys, Lineage, Loader,
    Origin, Plan, RecordLoad, Sink, Source, Step,
};
use onefold_kv::Operation;
use onefold_records::Consistency;
use onefold_types::retry::RetryPolicy;
use onefold_types::{ClusterId, Revision};
use onefold_worker::Worker;
use tokio::time::{Instant, sleep, sleep_until};

use crate::api::{Following, GetStandby, GiveWay, Link, Promotion, Report, Standby};
use crate::baseline::Baseline;
use crate::deadlock::Newer;
use crate::loss::Loss;
use crate::mark::Mark;
use crate::orders::{check_whole, withdrawn};
use crate::site::{
    FORMER, HALTED, LOGINS, Moment, ORDER, Order, STANDBYS, STATE, STOPPED, SUCCESSORS, Site,
    State, Wish, change,
};
use crate::stage::{self, Stage};
use crate::survey::{self, Surveyor};
use crate::{POLL_INTERVAL, Services, bound};

/// The error that clients get.
const REASON: &str = "the cluster is a standby; write to its primary";

/// How often the primary is asked where its nodes are.
const MEMBERS_INTERVAL: Duration = Duration::from_secs(60);

/// The pauses after rounds that have copied bytes and then failed. Each such round leaves its copies as garbage.
const WASTE_RETRIES: RetryPolicy =
    RetryPolicy::doubling(Duration::from_millis(500), Duration::from_secs(60));

type Outcome<T = ()> = Result<T, ImageError>;

/// What the other site is to be for a round.
#[derive(Clone, Copy)]
enum Round {
    /// A primary.
    Ordinary,
    /// A primary that was asked to give way, however far it has come with that.
    DuringSwitch,
    /// A primary that has given way.
    Last,
}

impl Round {
    fn can_copy(self, source: Condition) -> bool {
        let has_role = match self {
            Self::Ordinary => !source.is_standby,
            Self::DuringSwitch => true,
            Self::Last => source.is_standby && source.is_closed,
        };
        has_role && source.unfinished.is_none()
    }
}

struct Follower {
    loader: Loader,
    primary: Cluster,
    order: Order,
    ordered: Revision,
    state: State,
    copier: Copier,
    /// How the primary was in the round before, if that went well.
    before: Option<Condition>,
    baseline: Baseline,
    /// What the last round has left out.
    gaps: Gaps,
    /// The files that the standby cannot read, and that the next round copies again.
    holes: Keys,
    surveyor: Surveyor,
}

/// Carries out the order that this revision wrote. Ends when there is another one, or another follower.
pub(crate) async fn execute_order(
    cluster: &Cluster,
    ordered: Revision,
    services: &dyn Services,
    worker: &Worker,
) -> Outcome {
    let busy = worker.busy();
    let loader = Loader::claim(cluster).await?;
    // Whoever acts on a later order has a later epoch.
    let site = Site::read(cluster.system()).await?;
    let Some(order) = site.order.filter(|_| site.ordered == ordered) else { return Ok(()) };
    let (primary, copier) = (order.following.primary.reach()?, Copier::new(cluster));
    let mut follower = Follower {
        loader,
        primary,
        order,
        ordered,
        state: site.state,
        copier,
        before: None,
        baseline: Baseline::default(),
        gaps: Gaps::default(),
        holes: Keys::default(),
        surveyor: Surveyor::default(),
    };
    if !follower.close(services).await? {
        return Ok(());
    }
    match follower.order.wish.clone() {
        Wish::Follow => {
            drop(busy);
            follower.follow(worker).await
        }
        Wish::Switch(back) => follower.switch(back, worker).await,
        Wish::Promote { is_planned } => follower.promote(is_planned).await,
    }
}

impl Follower {
    fn cluster(&self) -> &Cluster {
        self.loader.cluster()
    }

    async fn change(&self, changes: Vec<Operation>) -> Outcome {
        change(self.cluster().system(), self.ordered, changes).await
    }

    /// Writes a state, and with it other changes; fails if another follower has taken over.
    async fn save(&mut self, state: State, mut changes: Vec<Operation>) -> Outcome {
        changes.push(STATE.put(&state));
        self.loader.apply(Step::txn(changes)).await?;
        self.state = state;
        Ok(())
    }

    /// False if the cluster was to give way, cannot, and stays the primary.
    async fn close(&mut self, services: &dyn Services) -> Outcome<bool> {
        let is_due = self.order.gives_way
            && !self.state.is_closed
            && matches!(self.order.wish, Wish::Follow);
        if is_due {
            // Who serves a service cannot change from now on, so that the state that is saved is the last.
            self.loader.close_records(REASON).await?;
            if let Err(reason) = services.halt(true).await {
                self.loader.close_data(REASON).await?;
                bound::note_opening(&self.loader).await?;
                self.loader.open().await?;
                if let Err(reason) = services.halt(false).await {
                    tracing::warn!("a service is halted for a while longer: {reason}");
                }
                let state = State {
                    problem: Some(format!("it did not give way: {reason}")),
                    ..State::default()
                };
                return self.change(vec![ORDER.delete(), STATE.put(&state)]).await.map(|()| false);
            }
        }
        self.loader.close(REASON).await?;
        let state = State { is_closed: true, ..self.state.clone() };
        let as_primary = vec![
            STANDBYS.delete_all(),
            FORMER.delete_all(),
            SUCCESSORS.delete_all(),
            HALTED.delete(),
        ];
        self.save(state, as_primary).await.map(|()| true)
    }

    async fn follow(&mut self, worker: &Worker) -> Outcome {
        let (interval, mut asked) =
            (Duration::from_millis(self.order.following.interval_ms), Instant::now());
        let mut waste_backoff = WASTE_RETRIES.backoff();
        loop {
            let (began, copied) = (Instant::now(), self.copier.bytes());
            if let Some(findings) = self.surveyor.take_findings() {
                self.note_holes(findings.holes);
                if findings.has_recovered {
                    self.copier.forget_unreadable();
                }
            }
            match worker.attempt(self.ordinary_round()).await {
                Ok(()) => {
                    waste_backoff.reset();
                    sleep_until(began.checked_add(interval).unwrap_or(began)).await;
                }
                Err(error) => {
                    let has_copied = self.copier.bytes() > copied;
                    self.note(&error).await?;
                    if has_copied {
                        sleep(waste_backoff.next_pause()).await;
                    }
                }
            }
            if asked.elapsed() > MEMBERS_INTERVAL && self.state.problem.is_none() {
                asked = Instant::now();
                if self.learn_members().await? {
                    return Ok(());
                }
            }
        }
    }

    /// Says whether the order has other addresses now.
    async fn learn_members(&self) -> Outcome<bool> {
        let (members, mut order) = (self.primary.ask::<GetMembers>(&()).await?, self.order.clone());
        let known = &mut order.following.primary.addresses;
        let new: Vec<_> = members.addresses.into_iter().filter(|it| !known.contains(it)).collect();
        if new.is_empty() {
            return Ok(false);
        }
        known.extend(new);
        self.change(vec![ORDER.put(&order)]).await.map(|()| true)
    }

    async fn note(&mut self, error: &ImageError) -> Outcome {
        // What failed may have been written all the same.
        let state = Site::read(self.cluster().system()).await?.state;
        let problem = Some(error.to_string());
        if problem != state.problem {
            tracing::warn!("the standby does not follow: {error}");
        }
        // A connection to a node that had no cluster yet would never learn which one that has joined.
        self.primary = self.order.following.primary.reach()?;
        (self.before, self.copier) = (None, Copier::new(self.cluster()));
        self.save(State { problem, ..state }, Vec::new()).await?;
        sleep(RetryPolicy::BACKGROUND.longest()).await;
        Ok(())
    }

    fn note_holes(&mut self, holes: Keys) {
        if !holes.is_empty() {
            self.copier.forget_copies();
        }
        self.holes = holes;
    }

    async fn ordinary_round(&mut self) -> Outcome {
        let is_first = self.before.is_none();
        let standby = self.round(Round::Ordinary).await?;
        if is_first && let Some(expiry) = self.order.following.primary.expiry() {
            let note = LOGINS.record(standby.cluster).put(&expiry);
            change(self.primary.system(), Revision::ZERO, vec![note]).await?;
        }
        self.primary.ask::<Report>(&standby).await
    }

    async fn round(&mut self, round: Round) -> Outcome<Standby> {
        let mut own = self.settled().await?;
        let here = own.manifest().taken;
        let source = Image::look(&self.primary).await?.without_hidden();
        let (condition, moment) =
            (source.condition(), Moment { there: source.manifest().taken, here });
        if !round.can_copy(condition) {
            let other = Site::read(self.primary.system()).await?;
            if let Some(newer) =
                Newer::find(own.manifest().cluster, &self.order, &self.state, &other)
            {
                return Err(newer.refusal());
            }
            return Err(ImageError::Refused(
                "waiting for the other site to be the primary".to_owned(),
            ));
        }
        source.manifest().check_target(own.manifest())?;
        let own_id = own.manifest().cluster;
        if self.order.gives_way && self.state.holds.is_none() {
            self.check_switch_has_ended(own_id).await?;
        }
        let marked_as = self.state.seen.marked_as.unwrap_or(own_id);
        let mut mark = Mark::read(&self.primary, marked_as).await?;
        let lineage = source.lineage(&self.state.seen.watermarks).await?;
        if let Some(loss) = self.accepted_loss(&mark, &lineage, &source, &own).await? {
            own.forget_histories(&loss.keyspaces);
        }
        let revision = mark.read;
        if marked_as != own_id {
            mark = Mark::read(&self.primary, own_id).await?;
        }
        let marked = mark.renew(&self.primary, own.manifest().format).await?;
        if self.before.is_none_or(|before| before.records != condition.records) {
            self.choose_own_records(&source, &own).await?;
        }
        let (alike, baseline) = self.alike(&source, &own).await;
        let mut done =
            State { holds: Some(moment), problem: None, loss: None, ..self.state.clone() };
        done.seen.revision = revision;
        done.seen.marked = marked;
        done.seen.marked_as = Some(own_id);
        done.seen.watermarks = lineage.watermarks;
        if let Some(baseline) = &baseline {
            done.seen.groups = baseline.stamps.values().map(|(group, _)| *group).collect();
        }
        let mut damage = Damage::new(self.gaps.clone(), self.holes.clone());
        let loaded = self.load(&source, &own, &alike, &mut damage, done).await;
        if loaded.as_ref().is_err_and(ImageError::is_no_space) {
            self.make_room(&source, &mut damage).await?;
        }
        loaded?;
        self.holes = Keys::default();
        if self.gaps.missing.is_empty() {
            self.copier.forget_unreadable();
        }
        self.surveyor.start(self.loader.cluster(), &self.primary, source.manifest(), &self.copier);
        if let Some(mut baseline) = baseline {
            baseline.own_positions.clear();
            if !baseline.positions.is_empty() {
                baseline.own_positions = Image::look(self.cluster()).await?.positions().await;
            }
            self.baseline = baseline;
        }
        // With more gaps than are remembered, only whole listings show them all.
        self.before = (!self.gaps.keys.is_full()).then_some(condition);
        let (cluster, lag_max_ms) = (own.manifest().cluster, self.order.following.lag_max_ms);
        Ok(Standby { cluster, holds: moment.there, lag_max_ms })
    }

    /// A site gives way so that the other one copies all. If that was promoted instead, the first round from there
    /// would erase acknowledged writes.
    async fn check_switch_has_ended(&self, own: ClusterId) -> Outcome {
        let promotion = Site::read(self.primary.system()).await?.state.promotion;
        if promotion.is_none_or(|promotion| promotion.from != own || promotion.is_planned) {
            return Ok(());
        }
        let reason = "the other site was promoted before the switch had ended, and may lack writes of this one; save \
                      what `onefold standby missing` lists there, then repeat `onefold standby follow` here with \
                      --overwrite";
        Err(ImageError::Refused(reason.to_owned()))
    }

    /// Makes the cluster like the source, and saves the state `done`.
    async fn load(
        &mut self,
        source: &Image,
        own: &Image,
        alike: &Alike,
        damage: &mut Damage,
        mut done: State,
    ) -> Outcome {
        let is_whole = own.condition().unfinished.is_none()
            && (self.state.holds.is_some() || own.data().is_some());
        let mut has_steps = false;
        if is_whole {
            loop {
                let mut stage = Stage::new(&self.loader, &self.copier);
                self.copier
                    .keeping(self.plan(source, own, alike, damage, false, &mut stage))
                    .await?;
                has_steps = stage.finish().await?;
                let gaps = damage.take_gaps();
                if !damage.spare(&gaps) {
                    self.gaps = gaps;
                    break;
                }
                self.loader.apply(stage::clear()).await?;
            }
        } else {
            // There is no moment to keep, so the steps need not wait.
            let copying = State { holds: None, ..done.clone() };
            self.save(copying, vec![Unfinished::note(Some(Unfinished::Copy))]).await?;
            let mut loader = self.loader.clone();
            self.copier.keeping(self.plan(source, own, alike, damage, true, &mut loader)).await?;
            self.gaps = damage.take_gaps();
        }
        done.uncopied = self.gaps.missing.abridged();
        if done.uncopied.count > self.state.uncopied.count {
            tracing::warn!(
                "the standby goes on without {}, which the primary cannot read",
                done.uncopied
            );
        }
        self.save(done, vec![Unfinished::note(has_steps.then_some(Unfinished::Round))]).await?;
        if has_steps {
            self.play().await?;
        }
        Ok(())
    }

    /// Follows the primary's deletions ahead of a round that does not fit, since nobody else can delete here.
    async fn make_room(&self, source: &Image, damage: &mut Damage) -> Outcome {
        let found = damage.take_gaps();
        damage.spare(&found);
        let target = &self.settled().await?;
        let plan = Plan { source, target, copier: &self.copier, damage, reason: REASON };
        plan.deletions(&mut self.loader.clone()).await
    }

    /// Fails while the primary has lost data that the standby has, until an operator gives that up.
    async fn accepted_loss(
        &mut self,
        mark: &Mark,
        lineage: &Lineage,
        source: &Image,
        own: &Image,
    ) -> Outcome<Option<Loss>> {
        let seen = &self.state.seen;
        // What the cluster had before its first round is not the primary's.
        if self.state.holds.is_none() && seen.revision == Revision::ZERO {
            return Ok(None);
        }
        let found =
            Loss::find(&self.primary, mark, source, own, seen, lineage, self.before.is_none())
                .await?;
        // Half of a first copy is not kept, but it must not be completed from another history either.
        let Some(holds) = self.state.holds else { return Ok(found) };
        if let Some(mut loss) = found {
            let known = self.state.loss.as_ref().map(|known| &known.keyspaces);
            // It is stored, since the primary's next writes may hide it.
            if known.is_none_or(|known| !loss.keyspaces.is_subset(known)) {
                loss.keyspaces.extend(known.cloned().unwrap_or_default());
                self.save(State { loss: Some(loss), ..self.state.clone() }, Vec::new()).await?;
            }
        }
        match &self.state.loss {
            Some(loss) if self.order.gives_up != Some(holds.there) => {
                let standby = Standby {
                    cluster: own.manifest().cluster,
                    holds: holds.there,
                    lag_max_ms: self.order.following.lag_max_ms,
                };
                if let Err(error) = self.tell_stop(standby).await {
                    tracing::debug!(
                        "the primary is told later that the standby has stopped: {error}"
                    );
                }
                Err(loss.refusal())
            }
            loss => Ok(loss.clone()),
        }
    }

    /// Reports once more, since the primary may have lost the last report and its bound too, and leaves a mark for
    /// its `doctor`. The mark outlasts `standby forget`, so that the bound does not come back. Earlier releases
    /// ignore it.
    async fn tell_stop(&self, standby: Standby) -> Outcome {
        let system = self.primary.system();
        let record = STOPPED.record(standby.cluster);
        if record.get(system, Consistency::Linearizable).await?.is_some() {
            return Ok(());
        }
        self.primary.ask::<Report>(&standby).await?;
        change(system, Revision::ZERO, vec![record.put(&true)]).await
    }

    /// Decides which administrators stay as they are here. The first round chooses them; later ones only give up
    /// those whom the primary has removed.
    async fn choose_own_records(&mut self, source: &Image, own: &Image) -> Outcome {
        let are_partners = self.state.holds.is_some() || {
            let promotion = self.primary.ask::<GetStandby>(&()).await?.promotion;
            promotion.is_some_and(|it| it.from == own.manifest().cluster)
        };
        let kept = kept_records(source, own, are_partners, self.state.own.as_ref()).await?;
        if self.state.own.as_ref() == Some(&kept) {
            return Ok(());
        }
        self.save(State { own: Some(kept), ..self.state.clone() }, Vec::new()).await
    }

    /// Which files are as in the round before, and how the buckets stand now unless that is all of them.
    async fn alike(&self, source: &Image, own: &Image) -> (Alike, Option<Baseline>) {
        // The standby may itself have lost a bucket or its last changes, with a group of its own.
        let is_here = |bucket: &BucketImage| {
            own.manifest().bucket(&bucket.name).is_some_and(|here| here.files == bucket.files)
        };
        let is_settled = self.gaps.keys.is_empty()
            && self.holes.is_empty()
            && source.manifest().buckets.iter().all(is_here);
        if is_settled
            && self.before.is_some_and(|before| before.files.0 == source.condition().files.1)
        {
            return (Alike::Everything, None);
        }
        let (stamps, positions, own_positions) =
            tokio::join!(source.stamps(), source.positions(), own.positions());
        let now = Baseline { stamps, positions, own_positions };
        let alike = if self.before.is_some() { self.baseline.alike(&now) } else { Alike::NOTHING };
        (alike, Some(now))
    }

    async fn plan(
        &self,
        source: &Image,
        target: &Image,
        alike: &Alike,
        damage: &Damage,
        hides: bool,
        sink: &mut dyn Sink,
    ) -> Outcome {
        let plan = Plan { source, target, copier: &self.copier, damage, reason: REASON };
        let now = source.condition();
        plan.data(alike, hides, sink).await?;
        if self.before.is_none_or(|before| before.records != now.records) {
            plan.records(&self.state.own.clone().unwrap_or_default(), RecordLoad::Standby, sink)
                .await?;
        }
        Ok(())
    }

    /// The cluster's own image, once nothing is left of an earlier round.
    async fn settled(&self) -> Outcome<Image> {
        let own = Image::look(self.cluster()).await?;
        if own.condition().unfinished == Some(Unfinished::Round) {
            self.play().await?;
        } else if own.manifest().bucket(stage::BUCKET).is_some() {
            self.loader.apply(stage::clear()).await?;
        } else {
            return Ok(own);
        }
        Image::look(self.cluster()).await
    }

    async fn play(&self) -> Outcome {
        let left = match stage::play(&self.loader).await {
            Ok(()) => None,
            // It would be refused for ever. The next round repairs what it has left.
            Err(
                error @ (ImageError::Refused(_)
                | ImageError::Damaged(_)
                | ImageError::Unreadable(_)),
            ) => Some(error),
            Err(error) => return Err(error),
        };
        self.loader
            .apply(Step::txn(vec![Unfinished::note(left.as_ref().map(|_| Unfinished::Copy))]))
            .await?;
        self.loader.apply(stage::clear()).await?;
        left.map_or(Ok(()), Err)
    }

    async fn switch(&mut self, back: Link, worker: &Worker) -> Outcome {
        if let Err(error) = self.have_way(back).await {
            let (state, why) =
                (Site::read(self.cluster().system()).await?.state, format!("no switch: {error}"));
            self.change(withdrawn(&self.order, &state, &ImageError::Refused(why))).await?;
            return Ok(());
        }
        // Nobody takes writes now: this is tried until it is done.
        while let Err(error) = self.round(Round::Last).await.and_then(|_| self.check_all_copied()) {
            worker.fail(&error);
            self.note(&error).await?;
        }
        self.change(vec![
            ORDER.put(&Order { wish: Wish::Promote { is_planned: true }, ..self.order.clone() }),
        ])
        .await
    }

    /// Leaves little for the time without writes, and fails unless the standby can then read every file.
    async fn catch_up(&mut self) -> Outcome {
        self.check_keyspaces_are_filled().await?;
        self.ordinary_round().await?;
        let holes = self.find_holes().await?;
        if holes.is_empty() {
            return self.check_all_copied();
        }
        self.note_holes(holes);
        self.ordinary_round().await?;
        self.check_all_copied()?;
        if self.find_holes().await?.is_empty() {
            return Ok(());
        }
        let reason = "the standby cannot read some files; see `onefold fs unavailable` and `onefold doctor` here";
        Err(ImageError::Refused(reason.to_owned()))
    }

    /// A switch would break off the restore of a keyspace at the primary, and lose what that has loaded.
    async fn check_keyspaces_are_filled(&self) -> Outcome {
        let source = Image::look(&self.primary).await?;
        let unfinished = source.uncopied().await;
        source.release().await;
        if unfinished?.is_empty() {
            return Ok(());
        }
        let reason = "the restore or import of a keyspace has not ended at the primary; finish it or remove that \
                      keyspace, which `onefold doctor` there names";
        Err(ImageError::Refused(reason.to_owned()))
    }

    async fn find_holes(&self) -> Outcome<Keys> {
        let own = Image::look(self.cluster()).await?.without_hidden();
        let buckets = survey::bucket_names(own.manifest());
        own.release().await;
        survey::holes(self.cluster(), buckets).await
    }

    /// After a switch the old primary would delete the files that the standby lacks.
    fn check_all_copied(&self) -> Outcome {
        if self.gaps.missing.is_empty() {
            return Ok(());
        }
        // Operators see this text, and may not know the names of files.
        let count = self.gaps.missing.count;
        Err(ImageError::Refused(format!(
            "the standby lacks {count} of the files, which the primary cannot read, and which `onefold standby status` \
             names; bring back the primary's nodes and disks. Otherwise first run `onefold backup create` here, since \
             the standby may have the last good copies, also under former names, and only then replace or remove these \
             files at the primary. `onefold standby promote` goes on without them"
        )))
    }

    /// Returns when the primary takes no writes any more.
    async fn have_way(&mut self, back: Link) -> Outcome {
        if self.primary.ask::<GetStandby>(&()).await?.following.is_none() {
            self.catch_up().await?;
        }
        let following =
            Following { primary: back, overwrites: true, ..self.order.following.clone() };
        self.primary.ask::<GiveWay>(&following).await?;
        let interval = Duration::from_millis(self.order.following.interval_ms);
        let mut last_round = Instant::now();
        loop {
            let site = match Site::read(self.primary.system()).await {
                Ok(site) => site,
                // The primary gives way when it returns, so the switch must not be withdrawn.
                Err(error @ ImageError::Cluster(_)) => {
                    self.note(&error).await?;
                    continue;
                }
                Err(error) => return Err(error),
            };
            match site.order {
                Some(_) if site.state.is_closed => return Ok(()),
                Some(_) if last_round.elapsed() < interval => sleep(POLL_INTERVAL / 4).await,
                Some(_) => {
                    last_round = Instant::now();
                    if let Err(error) = self.round_during_switch().await {
                        self.note(&error).await?;
                    }
                }
                None => return Err(ImageError::Refused(site.state.problem.unwrap_or_default())),
            }
        }
    }

    /// The primary takes writes while it saves its services, so the lag and its bound go on too.
    async fn round_during_switch(&mut self) -> Outcome {
        let standby = self.round(Round::DuringSwitch).await?;
        self.primary.ask::<Report>(&standby).await
    }

    async fn promote(&mut self, is_planned: bool) -> Outcome {
        let own = self.settled().await?;
        if let Err(error) = check_whole(own.condition().unfinished) {
            return self.change(withdrawn(&self.order, &self.state, &error)).await;
        }
        let now = own.manifest().taken;
        // Who comes after this one must not count what clients have written since.
        if self.state.promotion.is_none() {
            let revisions = own
                .manifest()
                .keyspaces
                .iter()
                .map(|it| (it.name.clone(), it.head.revision))
                .collect();
            let (from, holds) =
                (self.order.following.primary.cluster, self.state.holds.map(|it| it.there));
            let promotion = Some(Promotion { at: now, from, is_planned, holds, revisions });
            let whole = holds.filter(|_| self.state.uncopied.is_empty());
            let origin = |taken| Origin { cluster: from, taken, missing: 0, access_taken: holds };
            let origin = Origin::note(whole.map(origin));
            self.save(State { promotion, problem: None, ..self.state.clone() }, vec![origin])
                .await?;
        }
        self.loader.open().await?;
        tracing::info!("the cluster is a standby no more, and takes writes");
        let link = &self.order.following.primary;
        let mut changes =
            vec![ORDER.delete(), FORMER.record(link.cluster).put(link), Unfinished::note(None)];
        if is_planned {
            // The other site has all so far. If it never ends a round, that has to show, and the bound has to hold.
            let standby = Standby {
                cluster: link.cluster,
                holds: now,
                lag_max_ms: self.order.following.lag_max_ms,
            };
            changes.push(STANDBYS.record(link.cluster).put(&standby));
        }
        self.change(changes).await
    }
}
