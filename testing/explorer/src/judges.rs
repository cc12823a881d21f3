//! What has to hold once `onefold doctor` is content. Clients have their reads judged during the episode, too.
//!
//! 1. A read gives bytes that were written to that name.
//! 2. What was acknowledged is there, unless the episode went back before it or destroyed every copy.
//!    A machine that was not rolled back with the others stops before it gives up its history.
//! 3. Every file can be read, at any node and by any API, and nothing is listed that nobody wrote.
//! 4. What was revoked stays revoked, at every node.
//! 5. Every node takes writes, and none has panicked.

use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use bytes::Bytes;
use onefold_client::Login;
use onefold_client::files::ListRequest;

use crate::access::{Access, Api, DEFAULT_KEYSPACE};
use crate::command::note;
use crate::ledger::{Name, Version};
use crate::load::BUCKETS;
use crate::run::{Harm, Revoked, Run};

/// A request of a judge may fail for so long, as a connection that a fault has broken is found out.
const GRACE_TIME: Duration = Duration::from_secs(20);
const RETRY_PAUSE: Duration = Duration::from_secs(1);

pub(crate) async fn judge(run: &mut Run) -> anyhow::Result<()> {
    run.site.learn_ids().await?;
    run.direct_clients()?;
    let nodes = run.site.accesses()?;
    if let Some(moment) = run.harm.witnessed_until {
        note("no node has stopped, so nothing may be lost that the newer machine had");
        run.load.ledger.borrow_mut().fall_back_to(moment);
    }
    let found = read_all(run, &nodes).await?;
    check_listings(&nodes[0], &found).await?;
    run.load.ledger.borrow_mut().settle(found, Instant::now());
    for (node, access) in run.site.nodes.iter().zip(&nodes) {
        node.check_log()?;
        check_writes(access).await.with_context(|| format!("machine {}", node.machine.0))?;
    }
    check_revoked(run, &nodes).await?;
    run.harm = Harm::default();
    Ok(())
}

pub(crate) async fn patiently<T>(
    request: impl AsyncFn() -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let give_up = Instant::now() + GRACE_TIME;
    loop {
        match request().await {
            Err(_) if Instant::now() < give_up => tokio::time::sleep(RETRY_PAUSE).await,
            outcome => return outcome,
        }
    }
}

/// Reads every name at one of the nodes, and judges it.
async fn read_all(run: &Run, nodes: &[Access]) -> anyhow::Result<Vec<(Name, Option<Version>)>> {
    let names = run.load.ledger.borrow().names();
    let mut versions = Vec::new();
    for (name, node) in names.into_iter().zip(nodes.iter().cycle()) {
        let began = Instant::now();
        let api = if rand::random_ratio(1, 4) { Api::Gateway } else { Api::Native };
        let found = patiently(async || node.read(api, &name).await).await;
        let place = || format!("{api:?} at {:?}", node.client.addresses());
        let found = found
            .with_context(|| format!("doctor passes, but {name} cannot be read: {}", place()))?;
        let version = run.load.ledger.borrow().check(&name, began, found.as_deref());
        versions.push((name, version.with_context(place)?));
    }
    Ok(versions)
}

async fn check_listings(node: &Access, found: &[(Name, Option<Version>)]) -> anyhow::Result<()> {
    let files = node.client.files();
    let mut listed = Vec::new();
    for bucket in BUCKETS {
        let request =
            ListRequest { bucket: bucket.to_owned(), limit: 1000, ..ListRequest::default() };
        let page = patiently(async || Ok(files.list(request.clone()).await?)).await?;
        listed.extend(page.entries.into_iter().map(|entry| Name::File { bucket, key: entry.key }));
    }
    for name in &listed {
        ensure!(
            found.iter().any(|(known, _)| known == name),
            "nobody wrote {name}, which is listed"
        );
    }
    for (name, version) in found.iter().filter(|(name, _)| matches!(name, Name::File { .. })) {
        let is_listed = listed.contains(name);
        ensure!(
            is_listed == version.is_some(),
            "{name} has {version:?}, and listed is {is_listed}"
        );
    }
    Ok(())
}

pub(crate) async fn check_writes(node: &Access) -> anyhow::Result<()> {
    let key = Name::Key { keyspace: DEFAULT_KEYSPACE, key: "probe".to_owned() };
    let file = Name::File { bucket: BUCKETS[0], key: "probe".to_owned() };
    for name in [key, file] {
        for bytes in [Some(Bytes::from_static(&[0; 5000])), None] {
            let written =
                patiently(async || node.write(Api::Native, &name, bytes.clone()).await).await;
            written.with_context(|| format!("doctor passes, but {name} cannot be written"))?;
        }
    }
    Ok(())
}

async fn check_revoked(run: &Run, nodes: &[Access]) -> anyhow::Result<()> {
    for (node, access) in run.site.nodes.iter().zip(nodes) {
        let machine = node.machine.0;
        for revoked in &run.revoked {
            match revoked {
                Revoked::AccessKey(key) => {
                    let read = access.read_by_s3(key, BUCKETS[0], "probe").await;
                    ensure!(read.is_err(), "machine {machine} takes the removed access key {key}");
                }
                Revoked::Login(file) => {
                    let removed = Access::to(node, Some(&Login::read(file)?))?;
                    let listed = removed.client.files().list_buckets().await;
                    ensure!(listed.is_err(), "machine {machine} takes the removed login {file}");
                }
            }
        }
    }
    Ok(())
}
