//! Measures S3 servers of three nodes side by side, with the same cheap load.

mod ceph;
mod deferred;
mod http;
mod large;
mod listing;
mod machine;
mod minio;
mod onefold;
mod processes;
mod seaweedfs;
mod servers;
mod signature;
mod small;

use anyhow::Result;
use clap::Parser;

/// Measures the S3 API beside its peers.
#[derive(Parser)]
enum Program {
    /// Small objects: put, get, head, delete.
    Small(small::Arguments),
    /// Listing many keys.
    Listing(listing::Arguments),
    /// Large objects, up and down.
    Large(large::Arguments),
}

fn main() -> Result<()> {
    let run = async {
        match Program::parse() {
            Program::Small(arguments) => small::run(arguments).await,
            Program::Listing(arguments) => listing::run(arguments).await,
            Program::Large(arguments) => large::run(&arguments),
        }
    };
    // One thread: small operations are driven by it alone.
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(run)
}
