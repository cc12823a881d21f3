//! `onefold torture`: the flags of [`onefold_torture`].

use std::path::PathBuf;
use std::process::ExitCode;

use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use clap::{Args, ValueEnum};
use onefold_local::NODES_DEFAULT;
use onefold_torture::{Fault, Settings, System};

use crate::output::{Format, print_json};
use crate::service::ModeName;

const ALL_FAULTS: &str =
    "Every fault that this machine and the other flags allow. The run says which are left out";
const ALL_WORKLOADS: &str = "Every system that the other flags allow";

/// Kill, cut off, slow down, restart, grow and shrink a real cluster of separate processes while clients
/// use all of it, and check every answer.
///
/// Clients use keys and watches, S3, record appends, jobs and services at once, through any node. What
/// they saw is checked: nothing acknowledged is lost, nothing is done twice, and results are right. And
/// every system has to answer soon after a majority of the nodes is whole. Exit code 0 means that all was
/// checked and nothing found.
#[derive(Args)]
pub struct TortureArgs {
    /// How many nodes at the beginning.
    #[arg(long, env = "ONEFOLD_NODES", default_value_t = NODES_DEFAULT)]
    nodes: usize,

    /// Grow or shrink the cluster to these sizes, one after the other, while nodes die for good. The run lasts
    /// until the last size is reached.
    #[arg(long, value_delimiter = ',', value_name = "NODES,…")]
    resize: Vec<usize>,

    /// How many seconds under faults. After each minute the cluster is checked.
    #[arg(long, env = "ONEFOLD_SECONDS", default_value_t = 60, value_name = "N",
          value_parser = crate::duration::seconds_within(5..=u64::MAX))]
    seconds: u64,

    /// Decides which faults happen when [default: a new one each time, which is printed].
    #[arg(long, env = "ONEFOLD_SEED", value_name = "S")]
    seed: Option<u64>,

    /// Which faults [default: those from kill to shrink].
    #[arg(long, env = "ONEFOLD_FAULTS", value_delimiter = ',', value_name = "FAULT,…",
          value_parser = one_or_all::<Fault>(ALL_FAULTS))]
    faults: Vec<Choice<Fault>>,

    /// Add power cuts to the faults. Each node then runs on an ext4 file system in a file, which needs root.
    #[arg(long)]
    power_cuts: bool,

    /// Give each node so many disks for chunks, on loop devices, which needs root. From three nodes on, and
    /// without --faults, --resize or --power-cuts, the faults of disks then take the place of grow and shrink.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=16))]
    disks: Option<u8>,

    /// Which systems are under load; one alone gets more of it [default: those from kv to durable, but
    /// services only on three nodes or more].
    #[arg(long, value_delimiter = ',', value_name = "SYSTEM,…",
          value_parser = one_or_all::<System>(ALL_WORKLOADS))]
    workloads: Vec<Choice<System>>,

    /// Torture only a service: a ledger that 64 clients use through any node. The same as --workloads MODE.
    #[arg(
        long,
        env = "ONEFOLD_SERVICE",
        value_enum,
        value_name = "MODE",
        conflicts_with = "workloads"
    )]
    service: Option<ModeName>,

    /// Run the cluster with TLS on every port, and with encryption at rest.
    #[arg(long)]
    encrypted: bool,

    /// Within so many seconds after a majority is whole, every system has to answer. Raise it on a machine
    /// that has other work.
    #[arg(long, default_value_t = 10, value_name = "N",
          value_parser = crate::duration::seconds_within(1..=3600_u64))]
    liveness_seconds: u64,

    /// Run the nodes from this program, such as another release [default: this one].
    #[arg(long, value_name = "FILE")]
    node_program: Option<PathBuf>,

    /// Form the cluster on this program of an earlier release, and upgrade half of its nodes. Then each node
    /// changes between the two releases whenever it starts. The upgrade is never finished.
    #[arg(long, value_name = "FILE")]
    older_program: Option<PathBuf>,

    /// A further flag of `onefold start` for every node, such as --node-flag=--lease-reads.
    #[arg(long, value_name = "FLAG", allow_hyphen_values = true)]
    node_flag: Vec<String>,

    /// An empty folder for the nodes' data, which stays [default: a temporary one, which stays if
    /// something is found].
    #[arg(long, env = "ONEFOLD_DATA_DIR", value_name = "DIR")]
    data_dir: Option<PathBuf>,

    /// Node k (from 0) uses ports P+10k to P+10k+8; a node that joins and the standby use the next ones [default: free ones].
    #[arg(long, env = "ONEFOLD_BASE_PORT", value_name = "P")]
    base_port: Option<u16>,
}

/// An entry in a list of faults or systems.
#[derive(Clone, PartialEq)]
enum Choice<T> {
    One(T),
    All,
}

impl<T> Choice<T> {
    fn named(self) -> Option<T> {
        match self {
            Self::One(value) => Some(value),
            Self::All => None,
        }
    }
}

fn one_or_all<T>(help_of_all: &'static str) -> impl TypedValueParser<Value = Choice<T>>
where
    T: ValueEnum + Send + Sync + 'static,
{
    let names = T::value_variants().iter().filter_map(T::to_possible_value);
    let names = names.chain([PossibleValue::new("all").help(help_of_all)]);
    PossibleValuesParser::new(names)
        .map(|name| T::from_str(&name, false).map_or(Choice::All, Choice::One))
}

/// Runs the verb.
pub async fn run(arguments: TortureArgs, format: Format) -> anyhow::Result<ExitCode> {
    let all_faults = arguments.faults.contains(&Choice::All);
    let all_workloads = arguments.workloads.contains(&Choice::All);
    let workloads = match arguments.service {
        Some(ModeName::Pair) => vec![System::Pair],
        Some(ModeName::Durable) => vec![System::Durable],
        None => arguments.workloads.into_iter().filter_map(Choice::named).collect(),
    };
    let settings = Settings {
        nodes: arguments.nodes,
        resize: arguments.resize,
        seconds: arguments.seconds,
        seed: arguments.seed,
        faults: arguments.faults.into_iter().filter_map(Choice::named).collect(),
        all_faults,
        power_cuts: arguments.power_cuts,
        disks: arguments.disks.map_or(0, usize::from),
        workloads,
        all_workloads,
        encrypted: arguments.encrypted,
        liveness_seconds: arguments.liveness_seconds,
        node_program: arguments.node_program,
        older_program: arguments.older_program,
        node_flags: arguments.node_flag,
        data_dir: arguments.data_dir,
        base_port: arguments.base_port,
    };
    let report = onefold_torture::run(settings).await?;
    match format {
        Format::Json => print_json(&report)?,
        Format::Table => report.print(),
    }
    Ok(if report.is_clean() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
