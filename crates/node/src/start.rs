//! Starts the ports and the background workers of a node. The systems start their own workers.

use std::sync::Arc;

use futures::FutureExt;
use onefold_console::{Backend, Console};
use onefold_keyspaces::{ReconcileConfig, follow_namespace_groups, reconcile};
use onefold_membership::addresses::client_address;
use onefold_membership::joining::announce::announce;
use onefold_membership::placement::controller::{self, ControllerConfig};
use onefold_membership::placement::rebalancing;
use onefold_membership::sync::publish_location;
use onefold_monitoring::{history, neighbours};
use onefold_part::{PlannedWorker, Workers};
use onefold_s3::Embedded;
use onefold_services::front::{self, Front};
use onefold_services::{Listening, ServicesNode};
use onefold_tls::Listener;
use onefold_transport::Router;
use onefold_types::address;
use onefold_types::retry::RetryPolicy;
use onefold_worker::{Priority, Yielding};

use crate::client_calls::ClientCalls;
use crate::client_ports;
use crate::config::NodeConfig;
use crate::parts::{Parts, Process};
use crate::tasks::Tasks;

/// Of the files that go through the console, in memory at once.
const CONSOLE_BODY_BYTES_MAX: usize = 128 << 20;

/// Starts the workers. `onefold status --workers` and `docs/internals/status.md` show their names.
pub(crate) fn workers(process: &Process, parts: &Parts, tasks: &mut Tasks) {
    let Parts { systems, monitoring, .. } = parts;
    let of_services = systems.services.iter().flat_map(ServicesNode::workers);
    for worker in
        systems.files.workers().iter().chain(systems.mapreduce.workers()).chain(of_services)
    {
        monitoring.details.add_worker(worker.clone());
    }

    let mut workers = Workers::default();
    for part in &parts.all.0 {
        part.clone().plan_workers(&mut workers);
    }
    plan_own_workers(&process.config, parts, &mut workers);
    for PlannedWorker { name, priority, worker, work } in workers.into_planned() {
        monitoring.details.add_worker(worker);
        let start = || tasks.until_stop(name, work);
        match priority {
            Priority::Coordination => start(),
            Priority::Data => process.runtimes.data.hosting(start),
            Priority::Background => process.runtimes.background.hosting(start),
        }
    }
}

/// The workers that join several parts, or a part and the node's flags.
fn plan_own_workers(config: &NodeConfig, parts: &Parts, workers: &mut Workers) {
    let Parts { member, placement, systems, monitoring, .. } = parts;
    let state = (member.clone(), monitoring.local.storage.data_dir.clone());
    workers.add("level-watch", &state, async |(member, data_dir), worker| {
        tokio::join!(
            member.level.watch(&data_dir, &worker),
            member.await_reversible_time(),
            member.await_fork_detection(),
            member.await_subscriptions()
        );
    });

    let etcd = client_ports::etcd_address(config);
    let offset = config.keyspace_port_offset;
    workers.add("address-watch", placement, async move |placement, worker| {
        placement.addresses.watch(&placement.member, etcd, offset, &worker).await;
    });
    let state = (member.peers.clone(), parts.joined.responder.clone());
    workers.add("address-announcement", &state, async |(peers, responder), worker| {
        announce(&peers, &responder, &worker).await
    });
    let location = config.location.clone();
    workers.add("location-update", member, async move |member, worker| {
        publish_location(&member, &location, &worker).await
    });
    let NodeConfig { replace_dead_after, namespace_groups, namespace_replicas, .. } = *config;
    workers.add("placement-controller", placement, async move |placement, worker| {
        controller::run(
            &placement,
            ControllerConfig { replace_dead_after, namespace_groups, namespace_replicas },
            &worker,
        )
        .await
    });
    let stored = systems.stored_namespace_groups.clone();
    let state = (member.clone(), systems.files.files().groups().clone(), stored);
    workers.add("namespace-reconciler", &state, async move |(member, groups, stored), worker| {
        follow_namespace_groups(&member, &groups, &stored, namespace_groups, &worker).await
    });
    let state = (member.clone(), systems.files.files());
    workers.add("rebalancing-watch", &state, async |(member, files), worker| {
        let on_read = |is_paused| files.set_rebalancing_paused(is_paused);
        rebalancing::watch(&member, &on_read, &worker).await
    });

    workers.add_with(
        Priority::Data,
        "access-log",
        &config.access_log,
        async |log, worker| match log {
            Some(log) => log.run(&worker).await,
            None => std::future::pending().await,
        },
    );
    let state = (member.clone(), monitoring.sampler.clone());
    workers.add("neighbour-watch", &state, async |(member, sampler), worker| {
        neighbours::watch(&member, &sampler.s3, sampler.etcd.demand(), &worker).await
    });
    workers.add("chart-sampler", &monitoring.sampler, async |sampler, worker| {
        history::sample(sampler, &worker).await
    });
}

/// Starts the ports of etcd clients: the default one, and those of keyspaces.
pub(crate) fn etcd(process: &Process, parts: &Parts, listener: Listener, tasks: &mut Tasks) {
    let frontend = parts.etcd.clone();
    tasks.for_clients("the etcd port", async move |until| {
        frontend.serve_default(listener, until).await.map_err(|error| error.to_string())
    });
    let config = ReconcileConfig {
        kv: process.config.kv,
        host: address::host(&process.config.etcd_listen).to_owned(),
        port_offset: process.config.keyspace_port_offset,
        acceptor: process.security.ports.etcd.clone(),
    };
    let frontend = parts.etcd.clone();
    let worker = tasks.new_worker("keyspace-reconciler");
    tasks.for_clients("serving the keyspaces", |until| {
        reconcile(frontend, config, worker, until).map(Ok)
    });
}

/// Moves work to the data class while the etcd port is in use.
fn yielding_to_etcd(process: &Process, parts: &Parts) -> Yielding {
    let demand = parts.monitoring.sampler.etcd.demand().clone();
    Yielding { demand, lower: process.runtimes.data.handle().clone() }
}

/// The scheduler of the peer port.
pub(crate) fn client_calls(process: &Process, parts: &Parts) -> Arc<ClientCalls> {
    let s3 = parts.monitoring.sampler.s3.clone();
    Arc::new(ClientCalls { s3, yielding: yielding_to_etcd(process, parts) })
}

/// Starts the S3 port, and the expiry of objects by their buckets' lifecycle rules.
pub(crate) fn s3(process: &Process, parts: &Parts, listener: Listener, tasks: &mut Tasks) {
    let (files, keys) = (parts.systems.files.files(), parts.access.for_s3());
    let etcd = &parts.monitoring.sampler.etcd;
    let data = &process.runtimes.data;
    let config = onefold_s3::Config {
        yielding: Some(yielding_to_etcd(process, parts)),
        strict_priorities: process.config.strict_priorities,
        domain: process.config.s3_domain.clone(),
        trusted_proxies: process.config.trusted_proxies.clone(),
        connections_max: process.open_files.s3,
        body_bytes_max: process.config.memory.s3_bodies,
        destinations: Some(parts.webhooks.clone()),
        traffic: parts.monitoring.sampler.s3.clone(),
        ..Default::default()
    };
    let traffic = config.traffic.clone();
    etcd.sample_writes(move |duration| traffic.admission.observe_coordination(duration));
    let for_gateway = files.for_gateway();
    tasks.for_clients("the S3 port", |until| {
        onefold_s3::serve(listener, for_gateway, keys, config, until).map(Ok)
    });
    let leader = files.clone();
    let is_due = move || leader.leads_open_namespace();
    let worker = tasks.new_worker("object-expiry");
    data.hosting(|| {
        tasks.stopping_itself("the removal of what expired", |stop| {
            onefold_s3::expire(Arc::new(files), is_due, worker, stop).map(Ok)
        });
    });
}

/// Starts the ports of services.
pub(crate) fn services(process: &Process, parts: &Parts, tasks: &mut Tasks) {
    let Process { config, open_files, security, .. } = process;
    let Some(services) = parts.systems.services.clone() else { return };
    let listening = Listening {
        host: address::host(&config.etcd_listen).to_owned(),
        advertised: address::host(&client_address(&config.advertise, &config.etcd_listen))
            .to_owned(),
        offset: config.keyspace_port_offset,
        acceptor: security.ports.https.clone(),
        certificate: security.ports.https_certificate.clone(),
    };
    let limits = front::Limits {
        connections_max: open_files.services,
        bytes_max: config.memory.service_clients,
        ..front::Limits::default()
    };
    let front = Front::new(limits).yielding(yielding_to_etcd(process, parts));
    tasks.for_clients("serving the services", async move |until| {
        services.serve(listening, front, until).map(Ok).await
    });
}

/// Gives the console, which the HTTP port already shows, the node to ask.
pub(crate) fn console(
    process: &Process,
    parts: &Parts,
    console: Console,
    router: Router,
    tasks: &mut Tasks,
) {
    let (member, access) = (parts.member.clone(), parts.access.clone());
    let (files, traffic) = (parts.systems.files.files(), parts.monitoring.sampler.s3.clone());
    let ports = client_ports::describe(&process.config, &process.security);
    tasks.for_clients("the console", async move |until| {
        let config = onefold_s3::Config {
            traffic,
            body_bytes_max: CONSOLE_BODY_BYTES_MAX,
            ..Default::default()
        };
        let backend = Backend {
            cluster: member.cluster,
            node: member.id,
            ports,
            authenticator: access.for_console(),
            router: Arc::new(router),
            peers: member.peers.clone(),
            gateway: Embedded::new(Arc::new(files), access.for_s3(), config),
            runtime: tokio::runtime::Handle::current(),
            until: until.clone(),
        };
        // Now, since the first user may sign in because the majority is gone.
        let agree_on_secret = async {
            let mut backoff = RetryPolicy::BACKGROUND.backoff();
            while access.for_console().secret().await.is_err() {
                tokio::time::sleep(backoff.next_pause()).await;
            }
        };
        tokio::join!(console.serve(backend), until.run_until_cancelled(agree_on_secret));
        Ok(())
    });
}
