//! What gRPC costs by itself: a server of tonic, hyper and h2 that answers every put at once.
//! It never has TLS.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::process::{Child, Command};
use std::time::Duration;

use anyhow::Result;
use onefold_bench_common::fleet::Fleet;
use onefold_bench_common::statistics::Outcome;
use onefold_bench_common::{free_addresses, process};
use prost::Message;
use prost::bytes::Bytes;
use tonic::body::Body;
use tonic::codegen::http;
use tonic::server::Grpc;
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;
use tonic_prost::ProstCodec;
use tower::service_fn;

use crate::grpc::Connection;
use crate::load::{self, Action, Load};

/// As `etcdserverpb.PutRequest`.
#[derive(Message)]
pub(crate) struct Put {
    #[prost(bytes = "bytes", tag = "1")]
    pub(crate) key: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    pub(crate) value: Bytes,
}

/// Serves until the process is ended, with as many threads as a node has.
pub(crate) fn serve(address: SocketAddr) -> Result<()> {
    let call = service_fn(async |request: http::Request<Body>| {
        let put = service_fn(async |_: tonic::Request<Put>| Ok(tonic::Response::new(())));
        Ok::<_, Infallible>(Grpc::new(ProstCodec::default()).unary(put, request).await)
    });
    tokio::runtime::Runtime::new()?.block_on(async {
        let incoming = TcpIncoming::bind(address)?.with_nodelay(Some(true));
        Ok(Server::builder().serve_with_incoming(call, incoming).await?)
    })
}

/// That server in a process of its own; dropping it ends the process.
pub(crate) struct Floor {
    address: String,
    process: Child,
}

impl Floor {
    /// It listens some milliseconds later.
    pub(crate) fn start() -> Result<Self> {
        let address = free_addresses(1)?.remove(0);
        let process = Command::new(std::env::current_exe()?).args(["floor", &address]).spawn()?;
        Ok(Self { address, process })
    }

    /// A closed loop of puts.
    pub(crate) fn turn(&self, load: Load, connections: usize) -> Result<Outcome> {
        let addresses = std::iter::repeat_n(self.address.as_str(), connections);
        let cpu = || -> Result<Duration> { process::cpu_time(self.process.id()) };
        load::closed_loop(&mut Fleet::<Connection>::connect(addresses)?, load, Action::Put, cpu)
    }
}

impl Drop for Floor {
    fn drop(&mut self) {
        // It may have ended by itself.
        let _ = self.process.kill().and_then(|()| self.process.wait());
    }
}
