//! `onefold start`: one node.

use std::io::Write;
use std::net::{Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, ensure};
use clap::Args;
use onefold_files::FilesConfig;
use onefold_local::StopSignals;
use onefold_node::is_loopback;
use onefold_node::{
    AccessLog, DeclaredBucket, DeclaredKey, Encryption, EtcdOptions, MEMORY_BYTES_MIN,
    MemoryBudget, NodeConfig, NodeEvent, STOP_TIME_MAX, SecurityConfig, TrustedProxies,
};
use onefold_types::{LOCATION_NAME_CHARACTERS_MAX, Location, NodeId};
use onefold_worker::spawn;
use tokio::io::AsyncReadExt;
use tokio_util::sync::CancellationToken;

use crate::engine::LazyEngine;
use crate::etcd_options::EtcdArgs;
use crate::log_json::LogFormat;
use crate::output::bytes;
use crate::recovery;
use crate::security::flags::SecurityArgs;
use crate::security::{login, plaintext_nodes};
use crate::size;
use crate::store_options::StoreArgs;
use crate::usage::{WrongUsage, split_address};
use crate::watchdog::Watchdog;

/// The least pace of copies that can be chosen, in bytes a second: a chunk takes a minute.
const COPY_RATE_MIN: u64 = 1 << 20;

/// Run one node of a cluster, until Ctrl-C or SIGTERM.
///
/// Beyond loopback a cluster is encrypted: the first node founds it, and each other one joins with a
/// --token. Else nodes that are started with the same --join list form one. After that the data directory
/// alone says which cluster the node belongs to.
#[derive(Args)]
pub struct StartArgs {
    /// Where the node keeps its data; one folder for each node.
    #[arg(long, env = "ONEFOLD_DATA_DIR", value_name = "DIR")]
    data_dir: PathBuf,

    /// A folder for files' data, once for each disk [default: chunks in the data directory]. The node
    /// remembers its disks until `onefold disk remove`. What the default folder holds moves to them.
    #[arg(long, env = "ONEFOLD_CHUNK_DIR", value_name = "DIR,…", value_delimiter = ',')]
    chunk_dir: Vec<PathBuf>,

    /// Where other nodes and `onefold` clients reach this node.
    #[arg(
        long,
        env = "ONEFOLD_LISTEN",
        default_value = "127.0.0.1:7000",
        value_name = "HOST:PORT"
    )]
    listen: String,

    /// The address that other nodes use, if it is not the one that is listened on.
    #[arg(long, env = "ONEFOLD_ADVERTISE", value_name = "HOST:PORT")]
    advertise: Option<String>,

    /// The peer addresses of all nodes that form the cluster; the same list on each of them.
    /// Without it the node forms a cluster of one.
    #[arg(long, env = "ONEFOLD_JOIN", value_name = "HOST:PORT,…", value_delimiter = ',')]
    join: Vec<String>,

    /// The last resort, when a majority of the nodes is gone for good: make this node a new cluster
    /// with the data that it has. Acknowledged writes may be lost, and other nodes can never come
    /// back unless they run or --survivors names them. It acts once: further starts with the flag change nothing.
    #[arg(long, env = "ONEFOLD_FORCE_NEW_CLUSTER")]
    force_new_cluster: bool,

    /// With --force-new-cluster: the numbers of the other nodes that are left. Nothing is changed until
    /// all of them run, and they stay in the cluster with their data.
    #[arg(long, env = "ONEFOLD_SURVIVORS", value_name = "NODE,…", value_delimiter = ',')]
    survivors: Vec<u64>,

    /// The zone that the node stands in, such as a building: copies of files' data are kept in
    /// different zones if there are several.
    #[arg(long, env = "ONEFOLD_ZONE", value_name = "NAME", value_parser = place_name)]
    zone: Option<String>,

    /// The rack within the zone; the second choice for keeping copies apart.
    #[arg(long, env = "ONEFOLD_RACK", value_name = "NAME", value_parser = place_name)]
    rack: Option<String>,

    /// Where etcd clients connect [default: the host of --listen, port 2379].
    #[arg(long, env = "ONEFOLD_ETCD_LISTEN", value_name = "HOST:PORT")]
    etcd_listen: Option<String>,

    /// etcd's form of --etcd-listen: one URL.
    #[arg(
        long,
        env = "ONEFOLD_LISTEN_CLIENT_URLS",
        value_name = "URL",
        conflicts_with = "etcd_listen"
    )]
    listen_client_urls: Option<String>,

    /// The URL that etcd clients are told in the list of members.
    #[arg(long, env = "ONEFOLD_ADVERTISE_CLIENT_URLS", value_name = "URL")]
    advertise_client_urls: Option<String>,

    /// Where S3 clients connect [default: the host of --listen, port 9000].
    #[arg(long, env = "ONEFOLD_S3_LISTEN", value_name = "HOST:PORT")]
    s3_listen: Option<String>,

    /// The domain for virtual-hosted addressing, BUCKET.DOMAIN. Path style keeps working.
    #[arg(long, env = "ONEFOLD_S3_DOMAIN", value_name = "DOMAIN")]
    s3_domain: Option<String>,

    /// A bucket to create at each start if it is absent: NAME, NAME:versioned or NAME:public-read.
    #[arg(
        long,
        env = "ONEFOLD_S3_BUCKET",
        value_name = "NAME,…",
        value_delimiter = ',',
        value_parser = DeclaredBucket::parse
    )]
    s3_bucket: Vec<DeclaredBucket>,

    /// An access key to create at each start, or to give this secret; several are separated by spaces. Prefer the
    /// variable or --config: other users of the machine see a command line.
    #[arg(
        long,
        env = "ONEFOLD_S3_KEY",
        value_name = "ACCESS_KEY:SECRET",
        hide_env_values = true,
        hide_default_value = true
    )]
    s3_key: Vec<String>,

    /// The reverse proxies whose X-Forwarded-For and X-Forwarded-Proto count, for S3 and the console: addresses,
    /// networks, loopback or none.
    #[arg(
        long,
        env = "ONEFOLD_TRUSTED_PROXIES",
        default_value = "loopback",
        value_name = "NETWORK,…",
        value_delimiter = ',',
        value_parser = TrustedProxies::parse
    )]
    trusted_proxies: Vec<TrustedProxies>,

    /// A file that gets a line of JSON for each S3 request; - is standard output. At 256 MiB it becomes FILE.1.
    #[arg(long, env = "ONEFOLD_ACCESS_LOG", value_name = "FILE")]
    access_log: Option<PathBuf>,

    /// How the node writes its messages.
    #[arg(long, env = "ONEFOLD_LOG_FORMAT", value_name = "FORMAT", default_value = "text")]
    pub log_format: LogFormat,

    /// Where health and metrics are served [default: the host of --listen, port 8080].
    #[arg(long, env = "ONEFOLD_HTTP_LISTEN", value_name = "HOST:PORT")]
    http_listen: Option<String>,

    #[command(flatten)]
    etcd: EtcdArgs,

    #[command(flatten)]
    store: StoreArgs,

    /// The rate limit, in bytes a second, at which this node receives chunks for repair and rebalancing; 0 means no
    /// limit. A chunk with one replica left is copied as fast as possible.
    #[arg(
        long,
        env = "ONEFOLD_COPY_BYTES_PER_SECOND",
        default_value_t = FilesConfig::COPY_BYTES_PER_SECOND,
        value_name = "BYTES",
        value_parser = size::parse_rate
    )]
    copy_bytes_per_second: u64,

    /// The memory from which the node sizes its caches and buffers, such as 4G; at least 1G. The programs of jobs and
    /// services have limits of their own [default: that of the machine, or of its cgroup].
    #[arg(long, value_name = "SIZE", value_parser = parse_memory)]
    memory: Option<u64>,

    /// Hours for which removed files can be brought back, while there is room for them; 0 gives their
    /// space back soon. All nodes should have the same: the one that leads the files' group decides.
    #[arg(
        long,
        env = "ONEFOLD_UNDELETE_HOURS",
        default_value_t = FilesConfig::UNDELETE_HOURS,
        value_name = "N",
        value_parser = crate::duration::hours
    )]
    undelete_hours: u32,

    /// How long a file of up to 4 KiB is unchanged before its bytes leave the metadata for a chunk; 0 for never.
    /// All nodes should have the same: the one that leads the bucket's group decides.
    #[arg(
        long,
        env = "ONEFOLD_PACK_AFTER",
        default_value = "1d",
        value_name = "TIME",
        value_parser = parse_pack_after
    )]
    pack_after: Duration,

    /// How long a node is unreachable before other nodes get its votes and its replicas of keyspaces; 0 for never.
    /// All nodes should have the same: the one that leads the system group decides.
    #[arg(
        long,
        env = "ONEFOLD_REPLACE_DEAD_AFTER",
        default_value = "5m",
        value_name = "TIME",
        value_parser = crate::placement::replace_dead_after
    )]
    replace_dead_after: Duration,

    /// Over how many Raft groups the buckets are spread [default: one for every three nodes, from six nodes on].
    /// With 0 they are all in the group `files`. All nodes should have the same.
    #[arg(long, env = "ONEFOLD_NAMESPACE_GROUPS", value_name = "N")]
    namespace_groups: Option<u8>,

    /// How many replicas each of those groups has: 3, 5, 7 or 9 [default: 5, and 7 from nine nodes on, so that they
    /// survive what the storage setting `auto` does]. With 3, small objects are faster and survive one node. All nodes
    /// should have the same.
    #[arg(long, env = "ONEFOLD_NAMESPACE_REPLICAS", value_name = "N", value_parser = crate::placement::replica_count)]
    namespace_replicas: Option<u8>,

    /// Let leaders answer reads without asking the others each time, for as long as their lease lasts.
    /// It relies on clocks: a read may miss a write that was acknowledged elsewhere while two nodes'
    /// clocks run at rates that differ by more than 1 %, or after a virtual machine was paused and its
    /// clock did not notice. A majority of the nodes needs it; leave a second between stopping a node that
    /// had it and starting it without.
    #[arg(long, env = "ONEFOLD_LEASE_READS")]
    lease_reads: bool,

    /// Keep the slowest etcd writes quick, at the cost of objects and jobs.
    ///
    /// Objects, services, jobs and repair then get only idle processors, and an S3 account has few requests at
    /// work while keys are written.
    #[arg(long, env = "ONEFOLD_STRICT_PRIORITIES")]
    strict_priorities: bool,

    /// What this node adds to the ports of keyspaces. Nodes that share a host need different ones.
    #[arg(long, env = "ONEFOLD_KEYSPACE_PORT_OFFSET", default_value_t = 0, value_name = "N")]
    keyspace_port_offset: u16,

    /// Don't create a first S3 access key when the cluster is formed.
    #[arg(long, env = "ONEFOLD_NO_INITIAL_S3_KEY")]
    no_initial_s3_key: bool,

    /// Dial the second address where the first one is another node's.
    #[arg(long, hide = true, value_name = "HOST:PORT=HOST:PORT", value_parser = route)]
    route: Vec<(String, String)>,

    /// Stop when standard input is closed.
    #[arg(long, hide = true)]
    stop_with_stdin: bool,

    #[command(flatten)]
    security: SecurityArgs,
    /// The file of `--config`, which may hold a token.
    #[arg(skip)]
    settings: Option<PathBuf>,
}

/// Runs the verb.
pub async fn run(arguments: StartArgs, settings: Option<PathBuf>) -> anyhow::Result<()> {
    let mut arguments = StartArgs { settings, ..arguments };
    let StartArgs { listen, advertise, join, etcd_listen, s3_listen, http_listen, .. } =
        &mut arguments;
    let optional = [advertise, etcd_listen, s3_listen, http_listen].into_iter().flatten();
    optional.chain(join).chain([listen]).for_each(add_brackets);
    let config = config(&arguments)?;
    let _claim = claim_plaintext_address(&config);
    let shutdown = CancellationToken::new();
    let watchdog = Watchdog::start()?;
    stop_on_signals(shutdown.clone(), watchdog.clone(), arguments.stop_with_stdin)?;
    onefold_node::run(config, shutdown, |event| {
        let message = match event {
            NodeEvent::Stopping { within } => return watchdog.arm(within),
            NodeEvent::Ready { node, cluster } => {
                print_login_hint(&SecurityConfig::admin_login(&arguments.data_dir));
                format!("node {node} of cluster {cluster} is ready\n")
            }
            NodeEvent::Forced(recovery) => recovery::describe(&recovery),
            NodeEvent::Revived(revival) => crate::revive::describe(&revival) + "\n",
            NodeEvent::FirstS3Key { access_key, secret_key } => {
                format!("first S3 access key: {access_key} secret: {secret_key} (shown only now)\n")
            }
        };
        let line = arguments.log_format.line(tracing::Level::INFO, &message);
        let said = std::io::stdout().write_all(line.as_bytes());
        // A node serves whether or not somebody reads that.
        if let Err(error) = said {
            tracing::warn!("standard output is closed: {error}");
        }
    })
    .await?;
    Ok(())
}

/// Has this user's commands reach a node without TLS, although they have the login of another cluster.
fn claim_plaintext_address(config: &NodeConfig) -> Option<std::fs::File> {
    // A node that has had TLS keeps it without any flag.
    let had_tls = SecurityConfig::admin_login(&config.data_dir).symlink_metadata().is_ok();
    if had_tls || !matches!(config.security.encryption, Encryption::Off) {
        return None;
    }
    let (host, port) = split_address(&config.listen).ok()?;
    plaintext_nodes::claim(&login::usual_path()?, host, port)
}

fn print_login_hint(login: &Path) {
    if login::offer(login) {
        tracing::info!(
            "the node is encrypted; commands of this user log in with {}",
            login.display()
        );
    } else if login.exists() {
        tracing::info!("the node is encrypted; give commands --login {}", login.display());
    }
}

fn open_access_log(arguments: &StartArgs) -> anyhow::Result<Option<AccessLog>> {
    let Some(path) = &arguments.access_log else { return Ok(None) };
    // A new node would take a directory with that file for somebody else's.
    let is_inside =
        std::path::absolute(path)?.starts_with(std::path::absolute(&arguments.data_dir)?);
    ensure_usage!(
        !is_inside || path.as_os_str() == "-",
        "--access-log {} is in the data directory, which is only for the node's data; choose a place such as \
         /var/log/onefold/access.jsonl",
        path.display()
    );
    Ok(Some(AccessLog::open(path)?))
}

fn config(arguments: &StartArgs) -> anyhow::Result<NodeConfig> {
    let listen = &arguments.listen;
    let (host, _) = split_address(listen).context("--listen")?;
    let or_port = |given: &Option<String>, port: u16| {
        given.clone().unwrap_or_else(|| format!("{host}:{port}"))
    };
    let urls = [&arguments.listen_client_urls, &arguments.advertise_client_urls];
    let [etcd_listen, etcd_advertise] =
        urls.map(|url| url.as_deref().map(address_of_url).transpose());
    let etcd_listen = or_port(&etcd_listen?.or(arguments.etcd_listen.clone()), 2379);
    let (s3_listen, http_listen) =
        (or_port(&arguments.s3_listen, 9000), or_port(&arguments.http_listen, 8080));
    let mut is_exposed = !is_loopback(host);
    for (flag, address) in [
        ("--etcd-listen", &etcd_listen),
        ("--s3-listen", &s3_listen),
        ("--http-listen", &http_listen),
    ] {
        is_exposed |= !is_loopback(split_address(address).context(flag)?.0);
    }
    let security =
        arguments.security.config(is_exposed, &arguments.data_dir, &arguments.settings)?;
    urls.into_iter().flatten().try_for_each(|url| check_scheme(url, &security))?;
    let join = match &security.encryption {
        Encryption::Invited(token) => [&token.addresses[..], &arguments.join].concat(),
        _ => arguments.join.clone(),
    };
    // Not by clap, whose errors would show the secret.
    let s3_keys =
        arguments.s3_key.iter().flat_map(|it| it.split_whitespace()).map(DeclaredKey::parse);
    let access_log = open_access_log(arguments)?;
    let config = NodeConfig {
        data_dir: arguments.data_dir.clone(),
        chunk_dirs: arguments.chunk_dir.clone(),
        memory: MemoryBudget::new(arguments.memory),
        listen: listen.clone(),
        advertise: arguments.advertise.clone().unwrap_or_else(|| listen.clone()),
        routes: arguments.route.iter().cloned().collect(),
        location: Location {
            zone: arguments.zone.clone().unwrap_or_default(),
            rack: arguments.rack.clone().unwrap_or_default(),
        },
        copy_bytes_per_second: arguments.copy_bytes_per_second,
        strict_priorities: arguments.strict_priorities,
        replace_dead_after: arguments.replace_dead_after,
        namespace_groups: arguments.namespace_groups,
        namespace_replicas: arguments.namespace_replicas,
        lease_reads: arguments.lease_reads,
        pack_after: arguments.pack_after,
        undelete_grace: Duration::from_secs(3600 * u64::from(arguments.undelete_hours)),
        join,
        force_new_cluster: arguments.force_new_cluster,
        survivors: arguments.survivors.iter().copied().map(NodeId).collect(),
        security,
        etcd_listen,
        etcd_advertise: etcd_advertise?,
        etcd: EtcdOptions {
            certificates_name_users: arguments.security.certificates_name_users(),
            ..arguments.etcd.options()
        },
        s3_listen,
        s3_domain: arguments.s3_domain.clone(),
        s3_buckets: arguments.s3_bucket.clone(),
        s3_keys: s3_keys
            .collect::<Result<_, _>>()
            .map_err(|error| WrongUsage(format!("--s3-key: {error}")))?,
        access_log: access_log.map(Arc::new),
        vault: arguments.security.vault()?.map(Arc::new),
        trusted_proxies: arguments.trusted_proxies.iter().cloned().collect(),
        http_listen,
        kv: arguments.store.options()?,
        keyspace_port_offset: arguments.keyspace_port_offset,
        create_initial_s3_key: !arguments.no_initial_s3_key,
        engine: Some(Arc::new(LazyEngine::default())),
    };
    ensure_usage!(
        config.copy_bytes_per_second == 0 || config.copy_bytes_per_second >= COPY_RATE_MIN,
        "--copy-bytes-per-second {} would leave data without replicas for too long; give at least \
         {COPY_RATE_MIN}, or 0 for no limit",
        config.copy_bytes_per_second
    );
    if let Some(domain) = &config.s3_domain {
        let is_name = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '.';
        ensure_usage!(
            domain.starts_with(|c: char| c.is_ascii_alphanumeric()) && domain.chars().all(is_name),
            "--s3-domain {domain} is not a domain; give a name like s3.example.com, without a port"
        );
    }
    for address in arguments.join.iter().chain(&arguments.advertise) {
        let (_, port) = split_address(address).context("--join and --advertise")?;
        ensure_usage!(
            port != 0,
            "nobody can reach a node at {address}; give --join and --advertise real ports"
        );
    }
    let unspecified = config.advertise.parse::<SocketAddr>().is_ok_and(|a| a.ip().is_unspecified());
    ensure_usage!(
        !unspecified,
        "other nodes can't reach this one at {}; say with --advertise where they can",
        config.advertise
    );
    Ok(config)
}

fn address_of_url(url: &str) -> anyhow::Result<String> {
    let address = url.split_once("://").map(|(_, address)| address.trim_end_matches('/'));
    let address = address.filter(|it| !it.contains([',', '/']) && split_address(it).is_ok());
    Ok(address
        .with_context(|| {
            WrongUsage(format!(
                "{url:?} is not one URL; write https://HOST:PORT, with 0.0.0.0 to listen everywhere"
            ))
        })?
        .to_owned())
}

/// A URL does not decide about encryption, and must not seem to.
fn check_scheme(url: &str, security: &SecurityConfig) -> anyhow::Result<()> {
    let is_plain = matches!(security.encryption, Encryption::Off)
        && security.etcd.is_none()
        && !security.etcd_auto_tls;
    let (scheme, how) = if is_plain {
        ("http://", "not encrypted without --cert-file, --auto-tls or --tls")
    } else {
        ("https://", "encrypted")
    };
    ensure_usage!(
        url.starts_with(scheme),
        "the etcd API is {how}, so {url} has to begin with {scheme}"
    );
    Ok(())
}

fn parse_pack_after(text: &str) -> anyhow::Result<Duration> {
    let age = crate::duration::parse(text)?;
    anyhow::ensure!(age.is_zero() || age.as_secs() >= 1, "it must be at least 1s, or 0 for never");
    Ok(age)
}

fn parse_memory(text: &str) -> anyhow::Result<u64> {
    let memory = size::parse(text)?;
    let least = bytes(MEMORY_BYTES_MIN);
    ensure!(memory >= MEMORY_BYTES_MIN, "a node needs at least {least}; give a size such as 4G");
    Ok(memory)
}

fn place_name(text: &str) -> anyhow::Result<String> {
    ensure!(
        Location::is_name(text),
        "a zone or rack is named with 1 to {LOCATION_NAME_CHARACTERS_MAX} letters, digits, -, _ or ."
    );
    Ok(text.to_owned())
}

fn route(text: &str) -> anyhow::Result<(String, String)> {
    let (known, dialled) = text.split_once('=').context("a route is written as KNOWN=DIALLED")?;
    split_address(known)?;
    split_address(dialled)?;
    Ok((known.to_owned(), dialled.to_owned()))
}

/// Writes `::1:7000` as `[::1]:7000`, as URLs and other programs need it.
fn add_brackets(address: &mut String) {
    if let Some((host, port)) = onefold_types::address::split(address)
        && host.parse::<Ipv6Addr>().is_ok()
    {
        *address = format!("[{host}]:{port}");
    }
}

fn stop_on_signals(
    shutdown: CancellationToken,
    watchdog: Watchdog,
    with_stdin: bool,
) -> anyhow::Result<()> {
    let mut signals = StopSignals::listen()?;
    spawn(async move {
        tokio::select! {
            () = signals.received() => {}
            () = stdin_closed(), if with_stdin => {}
        }
        watchdog.arm(STOP_TIME_MAX);
        shutdown.cancel();
    });
    Ok(())
}

async fn stdin_closed() {
    let mut stdin = tokio::io::stdin();
    let mut ignored = [0u8; 64];
    while matches!(stdin.read(&mut ignored).await, Ok(1..)) {}
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loopback_is_known_by_any_of_its_names() {
        for host in ["localhost", "127.0.0.1", "127.9.9.9", "[::1]"] {
            assert!(is_loopback(host), "{host}");
        }
        for host in ["10.0.0.1", "0.0.0.0", "example.org"] {
            assert!(!is_loopback(host), "{host}");
        }
    }

    #[test]
    fn addresses_need_host_and_port() {
        assert!(matches!(split_address("h:1"), Ok(("h", 1))));
        let mut addresses = ["::1:7000", "[::1]:7000"].map(String::from);
        addresses.iter_mut().for_each(add_brackets);
        assert_eq!(addresses, ["[::1]:7000"; 2]);
        for address in ["::1", "http://h:1", "[]:1", "[::1:1", "h", ":1", "h:", "h:99999"] {
            assert!(split_address(address).is_err(), "{address}");
        }
    }
}
