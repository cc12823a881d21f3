//! The status of services, assembled from the reports of all nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use onefold_authz::grants::service_log_name;
use onefold_pair::Mode;
use onefold_pair::limits::ABANDONED_MS;
use onefold_pair::process::ProcessStatus;
use onefold_types::NodeId;
use onefold_types::service::{Compilation, ServiceInfo, ServiceReport, ServiceState};
use onefold_types::service_options::{
    AllServiceDetails, COMPUTE_SECONDS_DEFAULT, ProgramReport, ServiceDetails,
};
use tokio::time::timeout;

use crate::catalog::{Known, Services};
use crate::host::Member;
use crate::methods::{MemberReport, REPORT_TIMEOUT, Report, ReportDetails};
use crate::node::ServicesNode;
use crate::store::FAILS_AT_START;
use crate::store::MEMORY_BYTES_DEFAULT;

/// How long a keyspace may take to show that it has a majority.
const MAJORITY_TIMEOUT: Duration = Duration::from_secs(2);

const NO_MAJORITY: &str = "the cluster has no majority; start the nodes that are down";

/// What the nodes said that answered.
type Reports = BTreeMap<NodeId, Vec<MemberReport>>;

/// What stands for a program's own words, for somebody who may not read its log.
const WITHHELD: &str = "see its log";

const HAS_FAILED: &str = "its program has failed";

fn failed(service: &str, failure: &str) -> String {
    format!(
        "{HAS_FAILED}: {failure}; `onefold service restart {service}` starts it anew with its files"
    )
}

/// Takes out what the program has said.
pub fn withhold_problem(info: &mut ServiceInfo) {
    match info.problem.as_deref() {
        Some(problem) if problem.starts_with(HAS_FAILED) => {
            info.problem = Some(failed(&info.name, WITHHELD))
        }
        Some(problem) if problem.starts_with(FAILS_AT_START) => {
            info.problem = Some(FAILS_AT_START.to_owned())
        }
        _ => {}
    }
}

/// The same of the details.
pub fn withhold_failure(details: &mut ServiceDetails) {
    if let Some(ProgramReport { failure: Some(failure), .. }) = &mut details.program {
        WITHHELD.clone_into(failure);
    }
}

impl ServicesNode {
    /// How all services are.
    pub async fn list(&self) -> Vec<ServiceInfo> {
        let needs_details = |known: &Known| {
            known.profile.kind.is_process() || known.deployment.mode == Mode::Durable
        };
        if self.supervisor.catalog.get().values().any(needs_details) {
            return self.list_with_details().await.0;
        }
        self.list_members().await
    }

    /// The same with [their details](Self::details), for the cluster's report. Operators read that, so it does not quote
    /// the programs.
    pub async fn report(&self) -> (Vec<ServiceInfo>, AllServiceDetails) {
        let (mut infos, mut all) = self.list_with_details().await;
        infos.iter_mut().for_each(withhold_problem);
        all.services.values_mut().for_each(withhold_failure);
        (infos, all)
    }

    async fn list_with_details(&self) -> (Vec<ServiceInfo>, AllServiceDetails) {
        let (mut infos, all) = tokio::join!(self.list_members(), self.details());
        for info in infos.iter_mut().filter(|info| info.running.is_some()) {
            let Some(details) = all.services.get(&info.name) else { continue };
            if let Some(failure) = details.failure() {
                info.state = ServiceState::Unavailable;
                info.problem = Some(failed(&info.name, failure));
            } else if let Some(error) =
                details.program.as_ref().and_then(|it| it.log_error.as_ref())
            {
                info.state = ServiceState::Unavailable;
                info.problem = Some(format!("its log takes no writes: {error}"));
            } else if details.program.as_ref().is_some_and(|program| program.is_starting) {
                info.state = ServiceState::Starting;
            }
        }
        (infos, all)
    }

    /// What kind each service is, its host names, and how its program is.
    pub async fn details(&self) -> AllServiceDetails {
        let context = &self.supervisor.context;
        let services = self.supervisor.catalog.get();
        let mut nodes: BTreeSet<NodeId> =
            services.values().map(|known| known.view.primary).collect();
        if services.values().any(|known| !known.profile.hosts.is_empty()) {
            nodes.extend(self.supervisor.topology.lock().nodes.iter());
        }
        let asking = nodes.into_iter().map(|node| async move {
            let answer = context.peers.ask::<ReportDetails>(node, &(), REPORT_TIMEOUT).await;
            Some((node, answer.ok()?.decode().ok()?))
        });
        let mut reports: BTreeMap<NodeId, AllServiceDetails> =
            join_all(asking).await.into_iter().flatten().collect();
        let mut all = AllServiceDetails::default();
        for (name, known) in services.iter() {
            let details = all.services.entry(name.clone()).or_default();
            details.kind = known.profile.kind;
            details.hosts = known.profile.hosts.clone();
            details.memory_bytes_max =
                known.deployment.memory_bytes_max.or(Some(MEMORY_BYTES_DEFAULT));
            let seconds = known.profile.compute_seconds.unwrap_or(COMPUTE_SECONDS_DEFAULT);
            details.compute_seconds = self.supervisor.context.has_web_services().then_some(seconds);
            for (node, report) in &mut reports {
                let Some(told) = report.services.remove(name) else { continue };
                details.nodes_without_certificate.extend(told.nodes_without_certificate);
                if *node == known.view.primary {
                    details.program = told.program;
                }
            }
            if let Some(ProgramReport { failure: Some(failure), .. }) = &mut details.program {
                *failure = self.masked(known, failure).await;
            }
        }
        all
    }

    /// The reason of a failure may quote the program, and so its secrets.
    async fn masked(&self, known: &Known, failure: &str) -> String {
        let reading = self.supervisor.context.store.recent_options(&known.deployment);
        match timeout(REPORT_TIMEOUT, reading).await {
            Ok(Ok(options)) => options.mask_secrets(failure),
            _ => WITHHELD.to_owned(),
        }
    }

    /// What this node adds to the details: the programs that it is the primary of, and what its certificate lacks.
    pub fn own_details(&self) -> AllServiceDetails {
        let mut own = AllServiceDetails::default();
        for (name, known) in self.supervisor.catalog.get().iter() {
            let mut details = ServiceDetails::default();
            let primary = self.supervisor.member(name).filter(|member| member.leads());
            details.program = primary.map(|member| program_report(&member, known));
            if self.ports.get().is_some_and(|ports| ports.lacks_certificate_for(known)) {
                details.nodes_without_certificate.insert(self.supervisor.context.node);
            }
            if details != ServiceDetails::default() {
                own.services.insert(name.clone(), details);
            }
        }
        own
    }

    /// How the members and ports of all services are, whatever their programs do.
    async fn list_members(&self) -> Vec<ServiceInfo> {
        let context = &self.supervisor.context;
        let nodes = self.supervisor.topology.lock().nodes.clone();
        let asking = nodes.iter().filter(|node| **node != context.node).map(|node| async move {
            Some((*node, context.peers.ask::<Report>(*node, &(), REPORT_TIMEOUT).await.ok()?))
        });
        let mut reports: Reports = join_all(asking).await.into_iter().flatten().collect();
        reports.insert(context.node, self.reports());
        let services = self.supervisor.catalog.get();
        // A primary that reaches no majority is there, and answers nobody.
        let (has_store, lost_shards) = match reports.len() < nodes.len() {
            true => tokio::join!(self.has_store(&services), self.lost_shards(&services)),
            false => (true, BTreeSet::new()),
        };
        let obstacle = |known: &Known| match known.deployment.mode {
            _ if !has_store => Some(NO_MAJORITY.to_owned()),
            Mode::Durable if lost_shards.contains(&known.log_shard) => Some(format!(
                "its log has no majority; start the nodes that `onefold kv keyspace list` shows for {}",
                service_log_name(known.log_shard)
            )),
            Mode::Durable | Mode::Pair => None,
        };
        let mut infos: Vec<_> = services
            .values()
            .map(|known| info(known, &reports, obstacle(known).as_deref()))
            .collect();
        if has_store && infos.iter().any(|info| info.running.is_none()) {
            self.name_compilations(&mut infos).await;
        }
        infos
    }

    /// Says of services that do not run which ones wait for a compiler.
    async fn name_compilations(&self, infos: &mut [ServiceInfo]) {
        for Compilation { service, node, elapsed_s, .. } in
            self.supervisor.context.modules.compilations().await
        {
            if let Some(info) =
                infos.iter_mut().find(|it| it.name == service && it.running.is_none())
            {
                info.problem =
                    Some(format!("node {node} has been compiling its module for {elapsed_s} s"));
            }
        }
    }

    /// Whether the system keyspace answers, if any service needs it.
    async fn has_store(&self, services: &Services) -> bool {
        let Some(name) = services.keys().next() else { return true };
        matches!(
            timeout(MAJORITY_TIMEOUT, self.supervisor.context.store.view(name)).await,
            Ok(Ok(_))
        )
    }

    /// The shards of durable logs that a service needs and that do not answer.
    async fn lost_shards(&self, services: &Services) -> BTreeSet<u16> {
        let durable = services.values().filter(|it| it.deployment.mode == Mode::Durable);
        let one_of_each: BTreeMap<_, _> = durable.map(|known| (known.log_shard, known)).collect();
        let mut asking = Vec::new();
        for (shard, known) in one_of_each {
            asking.push(async move {
                let answers = timeout(MAJORITY_TIMEOUT, self.has_log(known)).await;
                (answers != Ok(true)).then_some(shard)
            });
        }
        join_all(asking).await.into_iter().flatten().collect()
    }

    async fn has_log(&self, known: &Known) -> bool {
        let Ok(Some(journal)) = self.supervisor.journal(known).await else { return false };
        journal.is_available().await
    }

    /// The services that this node is the primary of.
    pub fn running(&self) -> Vec<(String, ServiceReport)> {
        let leading = self.supervisor.all().into_iter().filter(|member| member.leads());
        leading.map(|member| (member.deployment.name.clone(), member.report())).collect()
    }

    /// What this node's replicas and ports say.
    pub(crate) fn reports(&self) -> Vec<MemberReport> {
        let services = self.supervisor.catalog.get();
        let report = |(name, known): (&String, &Known)| {
            let member = self.supervisor.member(name).filter(|member| member.leads());
            let ports = self.ports.get();
            MemberReport {
                service: name.clone(),
                module: member.as_ref().and_then(|member| member.module()),
                running: member.map(|member| member.report()),
                endpoint: ports
                    .and_then(|it| it.endpoint(self.supervisor.context.node, name, known)),
            }
        };
        services.iter().map(report).collect()
    }
}

fn program_report(primary: &Member, known: &Known) -> ProgramReport {
    let mut report = ProgramReport::default();
    report.waiting_orders = primary.waiting_orders();
    report.log_error = primary.log_error.lock().clone();
    let has_begun = primary.report().position.0 > 0;
    if let Some(process) = primary.process() {
        report.scratch_bytes = process.file_bytes;
        report.open_calls = process.open_calls;
        report.has_former_rules = process.has_former_rules && primary.context.has_web_services();
        match process.status {
            ProcessStatus::Starting => report.is_starting = true,
            ProcessStatus::Running => {}
            ProcessStatus::Failed(reason) => report.failure = Some(reason),
        }
    } else {
        // The replica's thread has not told of the process yet, which `deploy` must not take for a running one.
        report.is_starting = known.profile.kind.is_process() && !has_begun;
    }
    report
}

/// Says whom a service waits for that would lose its latest state by going on without them.
fn waiting_for(known: &Known, reports: &Reports) -> Option<String> {
    let absent = known.view.members().filter(|node| !reports.contains_key(node));
    let absent: Vec<String> = absent.map(|node| format!("node {node}")).collect();
    (known.deployment.mode == Mode::Pair && !absent.is_empty()).then(|| {
        format!(
            "it waits for {}, which may have its state; after {} s it begins again from its last snapshot",
            absent.join(" and "),
            ABANDONED_MS / 1000
        )
    })
}

fn info(known: &Known, reports: &Reports, obstacle: Option<&str>) -> ServiceInfo {
    let Known { deployment, view, fail_overs, .. } = known;
    let of = |node: &NodeId| {
        let reports = reports.get(node)?;
        reports.iter().find(|report| report.service == deployment.name)
    };
    let running = of(&view.primary).and_then(|report| report.running.clone());
    let running = running.filter(|_| obstacle.is_none());
    let running = running.map(|report| ServiceReport { fail_overs: *fail_overs, ..report });
    let state = match (&running, view.backup.filter(|node| reports.contains_key(node))) {
        _ if view.epoch.0 == 0 => ServiceState::Starting,
        (None, _) => ServiceState::Unavailable,
        (Some(_), Some(_)) => ServiceState::Protected,
        (Some(_), None) => ServiceState::Alone,
    };
    let waiting = || waiting_for(known, reports).filter(|_| state == ServiceState::Unavailable);
    let problem = obstacle.map(str::to_owned).or_else(waiting).or(deployment.problem.clone());
    let endpoints = reports.keys().filter_map(|node| of(node)?.endpoint.clone()).collect();
    ServiceInfo {
        name: deployment.name.clone(),
        state,
        mode: deployment.mode,
        port: deployment.port,
        protocol: deployment.protocol,
        module: of(&view.primary).and_then(|report| report.module).unwrap_or(deployment.module),
        deployed: deployment.deployed,
        epoch: view.epoch,
        primary: view.primary,
        backup: view.backup,
        endpoints,
        running,
        problem,
    }
}
