//! `onefold kv lock` and `onefold kv elect`.

use std::process::ExitCode;

use anyhow::Context;
use onefold_kv::Kv;
use onefold_kv::concurrency::{Contender, next_leader};

use super::holder::{self, stop_signal};
use super::text::Text;

async fn enter(kv: &dyn Kv, name: &str, value: &str, ttl: i64) -> anyhow::Result<Contender> {
    ensure_usage!(!name.is_empty(), "the name is empty; give one");
    Ok(Contender::enter(kv, name, value, ttl).await?)
}

async fn leave(kv: &dyn Kv, contender: Contender) {
    if let Err(error) = contender.leave(kv).await {
        tracing::warn!("the next one has to wait until the lease ends: {error}");
    }
}

/// Holds a lock while a command runs, or without one until Ctrl-C.
pub async fn lock(
    kv: &dyn Kv,
    name: &str,
    ttl: i64,
    command: &[String],
) -> anyhow::Result<ExitCode> {
    let contender = enter(kv, name, "", ttl).await?;
    let key = Text(contender.key().clone());
    let wait = async {
        contender.wait_for_turn(kv).await?;
        let Some(command) = command.split_first() else {
            key.print()?;
            return std::future::pending().await;
        };
        anyhow::Ok(command)
    };
    let hold = async {
        let (program, arguments) = tokio::select! {
            command = wait => command?,
            () = stop_signal() => return Ok(ExitCode::SUCCESS),
        };
        holder::run(program, arguments, &key.to_string()).await
    };
    let outcome = while_alive(kv, &contender, hold).await;
    leave(kv, contender).await;
    outcome
}

/// Stands for election until Ctrl-C.
pub async fn campaign(kv: &dyn Kv, name: &str, value: &str, ttl: i64) -> anyhow::Result<()> {
    let contender = enter(kv, name, value, ttl).await?;
    let lead = async {
        contender.wait_for_turn(kv).await?;
        Text(contender.key().clone()).print()?;
        Text(value.to_owned().into()).print()?;
        std::future::pending::<anyhow::Result<()>>().await
    };
    let outcome = tokio::select! {
        outcome = while_alive(kv, &contender, lead) => outcome,
        () = stop_signal() => Ok(()),
    };
    leave(kv, contender).await;
    outcome
}

/// Runs `work` while the lease is kept alive.
async fn while_alive<T>(
    kv: &dyn Kv,
    contender: &Contender,
    work: impl Future<Output = anyhow::Result<T>>,
) -> anyhow::Result<T> {
    tokio::select! {
        outcome = work => outcome,
        lost = contender.keep_until_lost(kv) => {
            Err(lost).context("the lease was lost, and what it held with it")
        }
    }
}

/// Prints each leader of an election, until Ctrl-C.
pub async fn observe(kv: &dyn Kv, name: &str) -> anyhow::Result<()> {
    let mut last = None;
    loop {
        let leader = next_leader(kv, name, last.as_ref()).await?;
        Text(leader.key.clone()).print()?;
        Text(leader.value).print()?;
        last = Some(leader.key);
    }
}
