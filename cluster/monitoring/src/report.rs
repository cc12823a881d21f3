//! Gathers the reports of this node and of the cluster. It needs no majority, and writes nothing.
//!
//! All sources are asked at once, and each has a time limit. What does not answer leaves its field empty, and never
//! costs the rest of the report.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use onefold_accounts::Accounts;
use onefold_admin::{
    AllServiceDetails, ClusterEvent, ClusterReport, Delays, Deliveries, GetClusterReport,
    GetMemberReport, MemberReport, NodeInfo, NoteImport, ReportParts, ServiceInfo, WorkerState,
};
use onefold_disaster::RollbackDetector;
use onefold_files::FileSystem;
use onefold_files::check::CheckSummary;
use onefold_membership::fan_out::ask_each;
use onefold_membership::placement::{LocalNode, Placement, events, nodes, rebalancing};
use onefold_node_core::placement::World;
use onefold_node_core::registry::Registry;
use onefold_part::Part;
use onefold_records::Consistency;
use onefold_s3::Traffic;
use onefold_security::AccessControl;
use onefold_standby::SecondPrimary;
use onefold_transport::{Peers, RemoteCode, RemoteError, Router};
use onefold_types::tagged::Tagged;
use onefold_types::{NodeId, RECOVERED_PREFIX};
use tokio::time::{Instant, timeout};
use tokio_util::task::AbortOnDropHandle;

use crate::buckets::Buckets;
use crate::compat::report_of_older;
use crate::contention;
use crate::details::Details;
use crate::doctor::Doctor;
use crate::imports::{self, Imports};
use crate::machine::clock_ms;
use crate::recent::{Recent, age_max};
use crate::slow::SlowWatch;
use crate::space::Space;
use crate::status::LocalStatus;
use crate::time_limit::{across_zones, time_limit};

/// How long a node waits for a part of its own report. It is less than the [`time_limit`], after which the whole
/// node passes for silent.
const OWN_PART_TIMEOUT: Duration = Duration::from_millis(1500);

/// How long a report waits for a new check of the files, before it takes the result of the last one.
const FILE_CHECK_WAIT: Duration = Duration::from_secs(1);

/// How old a clean check may be for the status and the console, which are polled. The doctor always asks for a new one.
const FILE_CHECK_AGE_MAX: Duration = Duration::from_secs(10);

/// Long enough to get past a silent replica of the system group, and less than the 10 s that a client waits.
const EVENTS_TIMEOUT: Duration = Duration::from_secs(8);

/// What the reports are read from.
pub struct Reporter {
    /// This node.
    pub local: Arc<LocalStatus>,
    /// What the controller sees.
    pub placement: Arc<Placement>,
    /// Workers, a forced start, and work without an owner.
    pub details: Arc<Details>,
    /// The machine, backups and standbys.
    pub doctor: Arc<Doctor>,
    /// Which data directories are full.
    pub space: Arc<Space>,
    /// Its S3 port.
    pub s3: Arc<Traffic>,
    /// What is slow on this node.
    pub slow: Arc<SlowWatch>,
    /// The busiest buckets.
    pub buckets: Arc<Buckets>,
    /// The quotas of accounts.
    pub accounts: Arc<Accounts>,
    /// What imports have told this node.
    pub imports: Arc<Imports>,
    /// Its certificates, and the logins of users.
    pub access: Arc<AccessControl>,
    /// The parts that fill in fields of this node's report.
    pub parts: Vec<Arc<dyn Part>>,
    /// Which rollbacks were found.
    pub rollbacks: Arc<RollbackDetector>,
    /// What callers may share.
    pub recent: RecentReports,
}

/// The latest reports for callers that accept [recent ones](ReportParts::may_be_recent).
#[derive(Default)]
pub struct RecentReports(Recent<ReportParts, ClusterReport>);

impl Reporter {
    /// The report of the cluster. The caller's right to the restricted parts has been checked.
    pub(crate) async fn cluster_report(&self, parts: ReportParts) -> ClusterReport {
        // The restricted parts are gathered for each caller, so that users with other rights can share the rest.
        let mut report = ClusterReport::default();
        let mut mounts = None;
        let mut busiest_buckets = None;
        let mut account_quotas = None;
        let mut expiries = None;
        let limit = time_limit(&self.local.member);
        let schedule_owner = self.doctor.backups.owner();
        tokio::join!(
            fill(true, &mut report, self.shared_report(parts.without_restricted())),
            fill(parts.mounts, &mut mounts, in_time(limit, self.local.files.mounts())),
            fill(parts.busiest_buckets, &mut busiest_buckets, some(self.buckets.busiest())),
            fill(
                parts.expiries,
                &mut expiries,
                in_time(limit, self.access.expiries(schedule_owner))
            ),
            fill(parts.account_quotas, &mut account_quotas, in_time(limit, self.accounts.quotas())),
        );
        report.mounts = mounts;
        report.busiest_buckets = busiest_buckets;
        report.expiries = expiries;
        report.account_quotas = account_quotas;
        // These come with the nodes' own reports, which saves a round of calls.
        let mut deliveries = Deliveries::default();
        let mut import_notes = Vec::new();
        for member in &mut report.nodes {
            import_notes.append(&mut member.imports);
            deliveries.merge(member.deliveries.take().unwrap_or_default());
        }
        report.notifications = (parts.delays && parts.notifications).then_some(deliveries);
        if parts.imports {
            report.imports = imports::latest(import_notes);
        }
        report
    }

    async fn shared_report(&self, parts: ReportParts) -> ClusterReport {
        let gathering = Box::pin(self.gather(parts));
        if !parts.may_be_recent {
            return gathering.await;
        }
        self.recent.0.get(parts, age_max(&self.local.member), gathering).await
    }

    /// Fills in the fields of the cluster's report.
    async fn gather(&self, parts: ReportParts) -> ClusterReport {
        let local = &self.local;
        let member = &local.member;
        let doctor = &self.doctor;
        let registry = member.registry.get();
        let limit = time_limit(member);

        let mut report = ClusterReport::default();
        let mut being_restored = None;
        let mut buckets = None;
        let mut standby = None;
        let mut standby_lags = None;
        let mut second_primary = None;
        let mut rollbacks = None;
        let mut is_paused = None;
        let mut services = Default::default();
        let files = local.files.clone();
        let redundancy = apart(limit, async move { files.redundancy().await.ok() });
        tokio::join!(
            fill(true, &mut report.nodes, self.ask_members(&registry, parts)),
            fill(parts.status, &mut report.files, local.files_usage()),
            fill(parts.status, &mut rollbacks, in_time(limit, self.rollbacks.findings())),
            fill(parts.details, &mut report.redundancy, redundancy),
            fill(parts.details, &mut report.ownerless, some(self.details.read_ownerless())),
            fill(
                parts.health,
                &mut report.level,
                in_time(limit, member.level.current(Consistency::Serializable))
            ),
            fill(parts.health, &mut report.time, doctor.cluster_time()),
            fill(parts.health, &mut report.refusal, doctor.refusal()),
            fill(
                parts.health,
                &mut being_restored,
                in_time(limit, local.files.buckets_being_restored())
            ),
            fill(parts.health, &mut buckets, in_time(limit, local.files.list_buckets())),
            fill(parts.health, &mut standby, in_time(limit, doctor.standby.progress())),
            fill(parts.health, &mut standby_lags, in_time(limit, doctor.standby.lags())),
            fill(
                parts.health,
                &mut second_primary,
                in_time(limit, doctor.standby.second_primary())
            ),
            fill(
                parts.health,
                &mut report.backup_coverage,
                in_time(limit, doctor.backups.coverage())
            ),
            fill(parts.services, &mut services, self.services()),
            fill(parts.delays, &mut is_paused, in_time(limit, rebalancing::is_paused(member))),
            fill(parts.placement, &mut report.placement, some(self.placement.last_status())),
            fill(parts.events, &mut report.events, some(self.events())),
        );

        let (infos, details) = services;
        report.services = infos;
        report.service_details = details.services;
        let rules = member.zone_rules.get();
        report.misplaced_primaries = crate::primaries::misplaced(&report, &rules.rules, &registry);
        report.cluster = member.cluster;
        report.answered_by = member.id;
        report.keyspaces = local.keyspace_names();
        report.active_groups = local.active_groups();
        report.full_nodes = self.space.full_nodes();
        report.rollbacks = rollbacks.unwrap_or_default();
        if parts.details {
            report.forced = self.details.forced();
        }
        if parts.health {
            report.registry = self.describe_registry(&registry, &report);
            report.backups = doctor.backups.schedule();
            report.buckets_being_restored = being_restored.unwrap_or_default();
            let names = buckets.iter().flatten().map(|bucket| &bucket.name);
            report.recovered_buckets =
                names.filter(|name| name.starts_with(RECOVERED_PREFIX)).count() as u64;
            report.standby = standby.flatten();
            report.standby_lags = standby_lags.unwrap_or_default();
            match second_primary.flatten() {
                Some(SecondPrimary::Former(cluster)) => report.second_primary = Some(cluster),
                Some(SecondPrimary::Successor(cluster)) => report.successor = Some(cluster),
                Some(SecondPrimary::Refusing(cluster)) => {
                    report.refusing_former_primary = Some(cluster);
                }
                None => {}
            }
        }
        if parts.delays {
            report.delays = Some(delays(&report.nodes, is_paused == Some(true)));
        }
        report
    }

    /// Fills in the fields of this node's report.
    async fn own_report(&self, parts: ReportParts) -> MemberReport {
        let mut report = MemberReport::default();
        let mut waiting = None;
        let limit = across_zones(&self.local.member, OWN_PART_TIMEOUT);
        let doctor = self.doctor.clone();
        let health = apart(limit, async move { doctor.health().await });
        let files = self.local.files.clone();
        let chunks = apart(limit, async move { files.waiting_chunks().await.ok() });
        tokio::join!(
            fill(parts.health, &mut report.health, health),
            fill(parts.delays, &mut waiting, chunks),
            fill(parts.details, &mut report.file_check, self.file_check(parts)),
        );

        report.node = self.local.member.id;
        if parts.health {
            report.authority_expiry_s = self.access.security.ports.authority_expiry();
            let findings = self.parts.iter().flat_map(|part| part.findings());
            report.findings = findings.map(Into::into).collect();
        }
        if parts.status {
            report.status = Some(self.local.status(parts.scope()));
            report.forked_nodes = Vec::from_iter(self.local.member.host.forked_nodes());
            report.has_seen_rollback = self.local.files.has_seen_rollback();
            report.has_damaged_table = self.local.storage.has_kept_damage;
            let memory = report.memory.get_or_insert_default();
            memory.budget_bytes = self.local.memory_bytes;
            memory.resident_bytes = onefold_metrics::process::resident_bytes();
        }
        if parts.details {
            let mut workers = self.details.workers();
            workers.retain(|worker| parts.all_workers || worker.state == WorkerState::Failing);
            report.workers = Some(workers);
            report.disks = Some(self.local.disks.list());
        }
        if parts.delays {
            report.slow = self.slow.slow_parts();
            report.s3_contention = contention::of_s3_port(report.node, &self.s3);
            report.waiting = waiting.unwrap_or_default();
            report.imports = self.imports.list(Instant::now().into_std());
        }
        for part in &self.parts {
            part.report(parts, &mut report);
        }
        report
    }

    async fn file_check(&self, parts: ReportParts) -> Option<CheckSummary> {
        let is_for_doctor = parts.health && !parts.may_be_recent;
        let age_max = if is_for_doctor { Duration::ZERO } else { FILE_CHECK_AGE_MAX };
        let wait = across_zones(&self.local.member, FILE_CHECK_WAIT);
        let _ = timeout(wait, self.local.files.refresh_check(age_max)).await;
        self.local.files.check_summary()
    }

    async fn ask_members(&self, registry: &Registry, parts: ReportParts) -> Vec<MemberReport> {
        let ids: Vec<NodeId> = registry.members().map(|record| record.id).collect();
        let ask = |id, time_left| self.member_report(id, parts, time_left);
        let answers = ask_each(ids, time_limit(&self.local.member), ask).await;
        let mut reports = Vec::new();
        for (record, (_, mut report)) in registry.members().zip(answers) {
            report.node = record.id;
            report.address.clone_from(&record.address);
            reports.push(report);
        }
        reports
    }

    async fn member_report(
        &self,
        id: NodeId,
        parts: ReportParts,
        time_left: Duration,
    ) -> MemberReport {
        let member = &self.local.member;
        let asked_ms = clock_ms();
        // Boxed, since one of these futures exists for each node.
        let mut report = if id == member.id {
            Box::pin(self.own_report(parts)).await
        } else {
            Box::pin(ask_member(&member.peers, id, parts, time_left)).await
        };
        report.asked_ms = asked_ms;
        report.answered_ms = clock_ms();
        report
    }

    async fn services(&self) -> (Vec<ServiceInfo>, AllServiceDetails) {
        match &self.local.services {
            Some(services) => services.report().await,
            None => Default::default(),
        }
    }

    async fn events(&self) -> Result<Vec<ClusterEvent>, RemoteError> {
        let Ok(answer) = timeout(EVENTS_TIMEOUT, events::latest(&self.local.member)).await else {
            let reason = "no replica of the system group answers, so the events cannot be read";
            return Err(RemoteError::new(RemoteCode::Unavailable, reason));
        };
        answer
    }

    fn describe_registry(&self, registry: &Registry, report: &ClusterReport) -> Vec<NodeInfo> {
        let member = &self.local.member;
        let statuses = report.statuses().map(|status| (status.node, status.clone()));
        let world = World::new(
            registry.clone(),
            &member.catalog.get(),
            &member.assignments.get(),
            &statuses.collect(),
            Default::default(),
        );
        nodes::infos(&world)
    }
}

impl Part for Reporter {
    fn register(self: Arc<Self>, router: &mut Router) {
        router.answer(GetClusterReport, &self, async |reporter, request| {
            let parts = ReportParts::of_request(&request)?;
            let report = reporter.cluster_report(parts).await;
            Ok(Tagged::new(&report))
        });
        router.answer(NoteImport, &self, async |reporter, note| {
            let progress = note.decode();
            let progress = progress
                .map_err(|error| RemoteError::new(RemoteCode::Invalid, error.to_string()))?;
            reporter.imports.note(progress, Instant::now().into_std());
            Ok(())
        });
        router.answer_node(GetMemberReport, &self, async |reporter, _, request| {
            let parts = ReportParts::of_request(&request)?;
            let report = reporter.own_report(parts).await;
            Ok(Tagged::new(&report))
        });
    }
}

/// The report of another node, or one that says why there is none.
pub(crate) async fn ask_member(
    peers: &Peers,
    id: NodeId,
    parts: ReportParts,
    time_left: Duration,
) -> MemberReport {
    let deadline = Instant::now() + time_left;
    let request = Tagged::new(&parts);
    let answer = peers.ask::<GetMemberReport>(id, &request, time_left).await;
    let reason = match answer {
        Ok(tagged) => match tagged.decode() {
            Ok(report) => return report,
            Err(error) => error.to_string(),
        },
        Err(error) if error.remote_code() == Some(RemoteCode::Unsupported) => {
            return report_of_older(peers, id, parts, deadline).await;
        }
        Err(error) => error.to_string(),
    };
    let mut report = MemberReport::default();
    report.error = Some(reason);
    report
}

fn delays(members: &[MemberReport], is_rebalancing_paused: bool) -> Delays {
    let mut delays = Delays::default();
    delays.is_rebalancing_paused = is_rebalancing_paused;
    for member in members {
        delays.slow.extend_from_slice(&member.slow);
        delays.s3_contention.extend(member.s3_contention.clone());
        // Around an election, two nodes may answer as the leader of the files.
        if delays.waiting.is_empty() {
            delays.waiting.clone_from(&member.waiting);
        }
    }
    delays
}

/// Sets a field to what its source gives. A source that is not wanted is never started.
fn fill<'a, T: Send + 'a>(
    is_wanted: bool,
    field: &'a mut T,
    source: impl Future<Output = T> + Send + 'a,
) -> BoxFuture<'a, ()> {
    Box::pin(async move {
        if is_wanted {
            *field = source.await;
        }
    })
}

/// The answer of a source, unless it fails or is late.
async fn in_time<T, E>(limit: Duration, source: impl Future<Output = Result<T, E>>) -> Option<T> {
    timeout(limit, source).await.ok()?.ok()
}

/// The answer of a source that has a time limit of its own.
async fn some<T>(source: impl Future<Output = T>) -> Option<T> {
    Some(source.await)
}

/// The answer of a source that may block on a disk or compute for long, unless it is late. It runs in a task of its
/// own, so that neither the timeout nor the other sources wait for it.
async fn apart<T: Send + 'static>(
    time_max: Duration,
    source: impl Future<Output = Option<T>> + Send + 'static,
) -> Option<T> {
    let task = AbortOnDropHandle::new(tokio::spawn(source));
    timeout(time_max, task).await.ok()?.ok()?
}
