//! A node's side of a second site: it answers operators and the other site, and runs the replication while it
//! leads the system group.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, join};
use onefold_admin::{StandbyLag, StandbyProgress};
use onefold_image::server::{own_cluster, require_level};
use onefold_image::{Cluster, ImageError};
use onefold_membership::Membership;
use onefold_membership::level::UpgradeGuard;
use onefold_metrics::Scope;
use onefold_part::{AuditRules, Part, Workers, audit};
use onefold_transport::{RemoteCode, RemoteError, Router};
use onefold_types::GroupId;
use onefold_types::retry::RetryPolicy;
use onefold_types::tagged::Tagged;
use onefold_worker::{Priority, Worker};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};

use crate::api::{
    Follow, Forget, GetStandby, GetUncopied, GiveWay, NoteSuccessor, Promote, Report, Status,
    Switch,
};
use crate::second_primary::{self, SecondPrimary};
use crate::site::{Site, describe};
use crate::{POLL_INTERVAL, Services, bound, follower, mark, metrics, orders};

/// How often the status is read for the metrics, and for the deadline of writes.
const STATUS_INTERVAL: Duration = Duration::from_secs(1);

/// How often the status is read while the deadline of writes is near, or has passed.
const DEADLINE_INTERVAL: Duration = Duration::from_millis(50);

/// How long the writes of a node that starts wait for the leader of the system group, and then for any replica.
const FIRST_STATUS_TIMEOUT: Duration = Duration::from_secs(5);

/// A node's part in replication between two sites.
pub struct StandbyServer {
    member: Arc<Membership>,
    services: Box<dyn Services>,
    latest: Mutex<Option<Status>>,
}

impl StandbyServer {
    /// A server that does nothing until its worker runs. The node's writes wait for that.
    pub fn new(member: Arc<Membership>, services: Box<dyn Services>) -> Self {
        member.host.set_write_deadline(Some(Instant::now()));
        services.fence(true);
        Self { member, services, latest: Mutex::default() }
    }

    /// How the cluster follows its primary, if it is a standby, by the nearest replica.
    ///
    /// # Errors
    /// When no replica of the system group answers.
    pub async fn progress(&self) -> Result<Option<StandbyProgress>, ImageError> {
        let site = Site::read_here(&self.member.system).await?;
        Ok(site.progress(self.member.time().latest()))
    }

    /// How far each standby of this cluster is behind, by the nearest replica.
    ///
    /// # Errors
    /// When no replica of the system group answers.
    pub async fn lags(&self) -> Result<Vec<StandbyLag>, ImageError> {
        let site = Site::read_here(&self.member.system).await?;
        Ok(site.lags(self.member.time().latest()))
    }

    /// The other cluster, if both are primaries. They are when the former primary returns after a promotion, is rolled
    /// back to before a switch, or was promoted while this one was away.
    ///
    /// # Errors
    /// When no replica of the system group answers.
    pub async fn second_primary(&self) -> Result<Option<SecondPrimary>, ImageError> {
        second_primary::find(&self.member).await
    }

    /// Keeps the status for the metrics current, and does the cluster's part, as a standby or as the primary of
    /// one, whenever this node leads the system group. Never ends.
    async fn run(&self, worker: &Worker) {
        tokio::join!(self.poll_status(), self.replicate_while_leading(&*self.services, worker));
    }

    async fn poll_status(&self) {
        if let Some(site) = self.first_site().await {
            self.note(site);
        } else {
            self.member.host.set_write_deadline(None);
            self.services.fence(false);
        }
        loop {
            let site = Site::read_here(&self.member.system).await;
            let left = site.ok().and_then(|site| self.note(site));
            let pause = left.map_or(STATUS_INTERVAL, |left| left / 2);
            sleep(pause.clamp(DEADLINE_INTERVAL, STATUS_INTERVAL)).await;
        }
    }

    /// Reads the records through the leader if there is one soon: a replica that has just started may lack the latest.
    async fn first_site(&self) -> Option<Site> {
        let system = &self.member.system;
        let current = async {
            let mut backoff = RetryPolicy::ELECTION.backoff();
            loop {
                match Site::read(system).await {
                    Ok(site) => return site,
                    Err(_) => sleep(backoff.next_pause()).await,
                }
            }
        };
        match timeout(FIRST_STATUS_TIMEOUT, current).await {
            Ok(site) => Some(site),
            Err(_) => timeout(FIRST_STATUS_TIMEOUT, Site::read_here(system)).await.ok()?.ok(),
        }
    }

    /// Applies the records to this node's services, writes and metrics. Answers the time until the deadline of writes.
    fn note(&self, site: Site) -> Option<Duration> {
        self.services.fence(bound::is_late(&self.member, &site));
        let left = bound::set_write_deadline(&self.member, &site);
        *self.latest.lock() =
            Some(describe(self.member.cluster, self.member.time().latest(), site));
        left
    }

    async fn replicate_while_leading(&self, services: &dyn Services, worker: &Worker) {
        let member = &self.member;
        let cluster = own_cluster(member);
        let work = || {
            let replicating = Box::pin(replicate(&cluster, member, services, worker));
            join(replicating, Box::pin(second_primary::tell_former(member))).map(drop)
        };
        worker.while_leading(member.group(GroupId::SYSTEM).leadership(), work).await;
    }
}

impl Part for StandbyServer {
    fn register(self: Arc<Self>, router: &mut Router) {
        let member = &self.member;
        router.answer(GetStandby, member, async |member, ()| {
            let site = Site::read_here(&member.system).await.map_err(to_remote)?;
            Ok(describe(member.cluster, member.time().latest(), site))
        });
        router.answer(GetUncopied, member, async |member, ()| {
            let site = Site::read_here(&member.system).await.map_err(to_remote)?;
            Ok(Tagged::new(&site.state.uncopied))
        });
        router.answer(Follow, member, async |member, following| {
            require_level(&member).await?;
            orders::follow(&own_cluster(&member), following).await.map_err(to_remote)
        });
        router.answer(GiveWay, member, async |member, following| {
            require_level(&member).await?;
            let now = member.time().latest();
            orders::give_way(&own_cluster(&member), following, now).await.map_err(to_remote)
        });
        router.answer(Report, member, async |member, standby| {
            if standby.lag_max_ms.is_some() {
                require_level(&member).await?;
            }
            orders::report(&member.system, standby).await.map_err(to_remote)
        });
        router.answer(NoteSuccessor, member, async |member, successor| {
            orders::note_successor(&member.system, successor).await.map_err(to_remote)
        });
        router.answer(Switch, member, async |member, back| {
            orders::switch(&own_cluster(&member), back).await.map_err(to_remote)
        });
        router.answer(Promote, member, async |member, is_forced| {
            orders::promote(&own_cluster(&member), is_forced).await.map_err(to_remote)
        });
        router.answer(Forget, member, async |member, standby| {
            orders::forget(&member.system, standby).await.map_err(to_remote)
        });
    }

    fn plan_audit(&self, rules: &mut AuditRules) {
        audit! { rules,
            Follow(following) => following.primary.addresses,
            GiveWay(following) => following.primary.addresses,
            Switch(_) => (),
            Promote(is_forced) => is_forced,
            Forget(standby) => standby.to_string(),
        }
    }

    fn plan_workers(self: Arc<Self>, workers: &mut Workers) {
        workers.add_with(Priority::Data, "standby-replication", &self, async |standby, worker| {
            standby.run(&worker).await
        });
    }

    fn collect_metrics(&self, scope: &mut Scope) {
        if let Some(status) = &*self.latest.lock() {
            metrics::collect(scope, status);
        }
    }
}

impl UpgradeGuard for StandbyServer {
    fn check(&self) -> BoxFuture<'_, Result<(), RemoteError>> {
        Box::pin(async move {
            let primary = own_cluster(&self.member);
            mark::check_upgrade(&primary).await.map_err(to_remote)
        })
    }
}

async fn replicate(
    cluster: &Cluster,
    member: &Membership,
    services: &dyn Services,
    worker: &Worker,
) {
    loop {
        let outcome = carry_out_order(cluster, member, services, worker).await;
        worker.record(&outcome);
        let pause = match outcome {
            Ok(()) => POLL_INTERVAL,
            Err(error) => {
                tracing::warn!("the work for the other site begins anew: {error}");
                RetryPolicy::BACKGROUND.longest()
            }
        };
        sleep(pause).await;
    }
}

/// Carries out the operator's order until it is replaced. Without one, enforces the bounds on standbys' lag.
async fn carry_out_order(
    cluster: &Cluster,
    member: &Membership,
    services: &dyn Services,
    worker: &Worker,
) -> Result<(), ImageError> {
    let system = &member.system;
    let site = Site::read_here(system).await?;
    if site.order.is_none() {
        return bound::keep(member, cluster, &site, worker).await;
    }
    let changed = async {
        while Site::read_here(system).await?.ordered == site.ordered {
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    };
    tokio::select! {
        done = follower::execute_order(cluster, site.ordered, services, worker) => done,
        changed = changed => changed,
    }
}

fn to_remote(error: ImageError) -> RemoteError {
    let code = if matches!(error, ImageError::Refused(_)) {
        RemoteCode::Conflict
    } else {
        RemoteCode::Unavailable
    };
    RemoteError::new(code, error.to_string())
}
