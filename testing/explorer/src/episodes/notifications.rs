//! A webhook, which has to hear of every acknowledged write whatever happens to the nodes.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use bytes::Bytes;
use http_body_util::{BodyExt, Empty};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::buckets::{any_bucket, put_setting};
use super::faults::storm;
use crate::advice::heal;
use crate::ledger::Name;
use crate::run::Run;

/// The webhook's address. Its port lies below those of the machines.
const ADDRESS: &str = "127.0.0.1:9999";

const DELIVERY_TIME_MAX: Duration = Duration::from_mins(5);

/// The keys of the files whose events were accepted.
type Heard = watch::Sender<BTreeSet<String>>;

pub(super) async fn notify(run: &mut Run) -> anyhow::Result<()> {
    let listener = TcpListener::bind(ADDRESS).await?;
    let heard = Heard::default();
    tokio::select! {
        biased;
        ended = receive(listener, &heard) => ended,
        ended = subscribe_under_faults(run, &heard) => ended,
    }
}

async fn subscribe_under_faults(run: &mut Run, heard: &Heard) -> anyhow::Result<()> {
    let bucket = any_bucket(run);
    let webhook = run.new_name("webhook");
    run.must_clumsily(&format!("s3 webhook add {webhook} http://{ADDRESS}/")).await?;
    let rule = format!(
        "<NotificationConfiguration><QueueConfiguration><Queue>arn:aws:sqs:::{webhook}</Queue>\
         <Event>s3:ObjectCreated:*</Event></QueueConfiguration></NotificationConfiguration>"
    );
    put_setting(run, bucket, "notification", &rule).await?;
    let subscribed = Instant::now();
    storm(run).await?;
    heal(run).await?;

    let mut expected = BTreeSet::new();
    for name in run.load.ledger.borrow().written_since(subscribed) {
        if let Name::File { bucket: own, key } = name
            && own == bucket
        {
            expected.insert(key);
        }
    }
    let mut news = heard.subscribe();
    let all_heard = news.wait_for(|keys| keys.is_superset(&expected));
    let is_complete = tokio::time::timeout(DELIVERY_TIME_MAX, all_heard).await.is_ok();
    ensure!(is_complete, "no event has come for {:?}", &expected - &heard.borrow());

    put_setting(run, bucket, "notification", "<NotificationConfiguration/>").await?;
    run.must(&format!("s3 webhook remove {webhook}")).await?;
    Ok(())
}

async fn receive(listener: TcpListener, heard: &Heard) -> anyhow::Result<()> {
    let mut connections = JoinSet::new();
    loop {
        let (stream, _) = listener.accept().await?;
        let heard = heard.clone();
        let service = service_fn(move |request| answer(request, heard.clone()));
        connections.spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
    }
}

/// Refuses a tenth of the requests, whose events have to come again.
async fn answer(
    request: Request<Incoming>,
    heard: Heard,
) -> anyhow::Result<Response<Empty<Bytes>>> {
    let body = request.into_body().collect().await?.to_bytes();
    let mut response = Response::default();
    if rand::random_ratio(1, 10) {
        *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
        return Ok(response);
    }
    let message: Value = serde_json::from_slice(&body)?;
    for record in message["Records"].as_array().into_iter().flatten() {
        let key = record["s3"]["object"]["key"].as_str().context("an event names no key")?;
        heard.send_modify(|keys| keys.extend([key.replace("%2F", "/")]));
    }
    Ok(response)
}
