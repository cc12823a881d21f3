//! Puts through tonic, as an application makes them. That client is slower than ours, so fewer requests arrive together.

use std::time::{Duration, Instant};

use anyhow::Result;
use onefold_bench_common::statistics::{Meter, Outcome};
use onefold_bench_common::tls::grpc_endpoint;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use tokio::task::JoinSet;
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::Channel;
use tonic::{Request, Response};
use tonic_prost::ProstCodec;

use crate::contenders::Contender;
use crate::floor::Put;
use crate::load::{self, Load};

/// They go to the members in turn.
pub(crate) const CONNECTIONS: usize = 32;

/// A closed loop of puts, of which none may fail.
pub(crate) async fn turn(contender: &Contender, load: Load) -> Result<Outcome> {
    let mut channels = Vec::new();
    for address in contender.members.clients().iter().cycle().take(CONNECTIONS) {
        channels.push(grpc_endpoint(address, contender.members.tls())?.connect().await?);
    }
    run(&channels, load, load.warm_up).await?;
    let meter = Meter::start(|| contender.members.cpu_time())?;
    meter.stop(run(&channels, load, load.duration).await?)
}

/// The microseconds that each put took.
async fn run(channels: &[Channel], load: Load, duration: Duration) -> Result<Vec<u32>> {
    let end = Instant::now() + duration;
    let mut seeds = SmallRng::seed_from_u64(duration.as_millis() as u64);
    let mut clients = JoinSet::new();
    for channel in channels.iter().cycle().take(load.clients) {
        clients.spawn(put_until(channel.clone(), load, SmallRng::from_rng(&mut seeds), end));
    }
    let mut micros = Vec::new();
    for of_client in clients.join_all().await {
        micros.extend(of_client?);
    }
    Ok(micros)
}

async fn put_until(
    channel: Channel,
    load: Load,
    mut random: SmallRng,
    end: Instant,
) -> Result<Vec<u32>> {
    let mut client = Grpc::new(channel);
    let mut micros = Vec::new();
    while Instant::now() < end {
        let key = load::key(random.random_range(0..load.keys)).to_vec();
        let mut value = vec![0; load.value_bytes];
        random.fill(&mut value[..]);
        let put = Request::new(Put { key: key.into(), value: value.into() });
        let path = PathAndQuery::from_static("/etcdserverpb.KV/Put");
        let began = Instant::now();
        client.ready().await?;
        let _: Response<()> = client.unary(put, path, ProstCodec::default()).await?;
        micros.push(began.elapsed().as_micros() as u32);
    }
    Ok(micros)
}
