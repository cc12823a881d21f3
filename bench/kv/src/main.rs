//! Measures the key-value service beside etcd and ZooKeeper, with the same cheap load.

mod contenders;
mod etcd;
mod floor;
mod grpc;
mod hpack;
mod keyspaces;
mod lease;
mod library;
mod lists;
mod load;
mod memory;
mod points;
mod relayed;
mod watch;
mod wire;
mod zookeeper;

use anyhow::Result;
use clap::Parser;

/// Measures the key-value service beside its peers.
#[derive(Parser)]
enum Program {
    /// Puts: throughput, latency and CPU time.
    Puts(points::Arguments),
    /// Kubernetes' compare-and-put, as fast as answers come and at offered rates.
    Updates(points::UpdateArguments),
    /// The CPU time of a put: from the lean client, from tonic, and at an offered rate.
    Costs(points::Arguments),
    /// The CPU time in which the leader applies a put, which bounds the rate of a keyspace.
    Applying(points::Arguments),
    /// Ranges of one key, linearizable and serializable.
    Ranges(points::Arguments),
    /// Linearizable ranges and puts at once.
    Mixed(points::Arguments),
    /// Latency at offered rates of puts and of linearizable ranges.
    Offered(points::OfferedArguments),
    /// Events to many watchers of one key.
    Watch(watch::Arguments),
    /// Puts into many keyspaces at once, and how much a flooded one disturbs another.
    Keyspaces(keyspaces::Arguments),
    /// Writes, events and idle watches at a node without a replica, and at one with.
    Relayed(relayed::Arguments),
    /// Keep-alives of many leases.
    Lease(lease::Arguments),
    /// Lists of large objects in pages, as Kubernetes makes them.
    Lists(lists::Arguments),
    /// Memory and disk of many keys, and how soon servers answer after a restart.
    Memory(memory::Arguments),
    /// The empty service that `puts` starts.
    #[command(hide = true)]
    Floor { address: std::net::SocketAddr },
}

fn main() -> Result<()> {
    let program = Program::parse();
    if let Program::Floor { address } = program {
        return floor::serve(address);
    }
    let run = async {
        match program {
            Program::Puts(arguments) => points::puts(arguments).await,
            Program::Updates(arguments) => points::updates(arguments).await,
            Program::Costs(arguments) => points::costs(arguments).await,
            Program::Applying(arguments) => points::applying(arguments).await,
            Program::Ranges(arguments) => points::ranges(arguments).await,
            Program::Mixed(arguments) => points::mixed(arguments).await,
            Program::Offered(arguments) => points::offered(arguments).await,
            Program::Watch(arguments) => watch::run(arguments).await,
            Program::Keyspaces(arguments) => keyspaces::run(arguments).await,
            Program::Relayed(arguments) => relayed::run(arguments).await,
            Program::Lease(arguments) => lease::run(arguments).await,
            Program::Lists(arguments) => lists::run(arguments).await,
            Program::Memory(arguments) => memory::run(arguments).await,
            Program::Floor { .. } => unreachable!("it has a runtime of its own"),
        }
    };
    // One thread: the load is driven by it alone, and while it runs nothing else has to.
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(run)
}
