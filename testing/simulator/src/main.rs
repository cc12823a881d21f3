//! `onefold-sim`: runs seeds of the simulated worlds from the command line.

mod commands;

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use commands::{
    check::CheckArgs,
    seeds::{self, SeedArgs},
};
use onefold_simulator::{buckets, cluster, files, jobs, mounts, raft, services};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Runs Onefold's real cores in a simulated world of faults.
///
/// A seed decides everything that happens; the same seed gives the same run. A seed that violates
/// an invariant is printed together with the command that replays it, and the exit code is 1.
#[derive(Parser)]
#[command(name = "onefold-sim", version)]
struct Cli {
    #[command(subcommand)]
    world: World,
}

#[derive(Subcommand)]
enum World {
    /// One Raft group of one to five nodes.
    ///
    /// The ordinary tests run some seeds. Before a release, run the longer target:
    ///
    ///     cargo run --release --bin onefold-sim -- raft --seeds 100000
    #[command(verbatim_doc_comment)]
    Raft(SeedArgs),
    /// Every interleaving of three servers, to a stated depth.
    ///
    /// Prints how many states were looked at. The exit code is 0 if all of them hold, 1 if one
    /// violates an invariant, and 2 if there was no room to look at all of them, which is not a
    /// pass. The ordinary tests look less deep; the longer target takes some minutes:
    ///
    ///     cargo run --release --bin onefold-sim -- check --long
    #[command(verbatim_doc_comment)]
    Check(CheckArgs),
    /// A whole cluster: nodes with many groups, logs, tables, stores, clients and their histories.
    ///
    /// The ordinary tests run some seeds. Before a release, run the long target:
    ///
    ///     cargo run --release --bin onefold-sim -- cluster --simulated-seconds 10000000
    #[command(verbatim_doc_comment)]
    Cluster(SeedArgs),
    /// A cluster under scripted faults that chance hardly brings about; the seed picks the script.
    Scenarios(SeedArgs),
    /// A cluster whose replicas move between its nodes, retire, and come back.
    ///
    /// The ordinary tests run some seeds. Before a release, run the long target:
    ///
    ///     cargo run --release --bin onefold-sim -- moves --seeds 10000
    #[command(verbatim_doc_comment)]
    Moves(SeedArgs),
    /// The write path of files: chunkservers, writers, the namespace and its leader's work.
    ///
    /// The ordinary tests run some seeds. Before a release, run the long target:
    ///
    ///     cargo run --release --bin onefold-sim -- files --simulated-seconds 2000000
    #[command(verbatim_doc_comment)]
    Files(SeedArgs),
    /// A namespace of several groups: renames and copies between them, buckets that move, and pins.
    Buckets(SeedArgs),
    /// Two mounts and an S3 client: caches, open files, locks and leases.
    Mounts(SeedArgs),
    /// A service on a pair of nodes: its log, its answers, take-overs and new beginnings.
    ///
    /// The ordinary tests run some seeds. Before a release, run the long target:
    ///
    ///     cargo run --release --bin onefold-sim -- services --simulated-seconds 5000000
    #[command(verbatim_doc_comment)]
    Services(SeedArgs),
    /// MapReduce: jobs, workers and coordinators; attempts, fetches and commits.
    Jobs(SeedArgs),
    /// Puts each known bug into its world and prints how many seeds it took to find it.
    Bugs {
        /// How many seeds to try for each
        #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u64).range(1..))]
        seeds: u64,
        /// Only the bug with this name
        #[arg(long, value_name = "BUG")]
        only: Option<String>,
    },
}

fn main() -> ExitCode {
    match Cli::parse().world {
        World::Raft(args) => seeds::run(&raft::SIMULATION, &args, u64::MAX),
        World::Check(args) => commands::check::run(&args),
        World::Cluster(args) => seeds::run(&cluster::SIMULATION, &args, 1_000_000),
        World::Scenarios(args) => seeds::run(&cluster::SCENARIOS, &args, u64::MAX),
        World::Moves(args) => seeds::run(&cluster::moves::SIMULATION, &args, u64::MAX),
        World::Files(args) => seeds::run(&files::SIMULATION, &args, 200_000),
        World::Buckets(args) => seeds::run(&buckets::SIMULATION, &args, u64::MAX),
        World::Mounts(args) => seeds::run(&mounts::SIMULATION, &args, u64::MAX),
        World::Services(args) => seeds::run(&services::SIMULATION, &args, 200_000),
        World::Jobs(args) => seeds::run(&jobs::SIMULATION, &args, 100_000),
        World::Bugs { seeds, only } => commands::find_bugs(seeds, only.as_deref()),
    }
}
