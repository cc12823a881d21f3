//! `onefold kv lock` and `onefold kv elect`.

use std::os::unix::process::ExitStatusExt;
use std::process::ExitCode;

use anyhow::{Context, ensure};
use onefold_kv::Kv;
use onefold_kv::concurrency::{Contender, next_leader};
use onefold_local::interrupted;

use super::text::Text;

async fn enter(kv: &dyn Kv, name: &str, value: &str, ttl: i64) -> anyhow::Result<Contender> {
    ensure!(!name.is_empty(), "the name is empty; give one");
    Ok(Contender::enter(kv, name, value, ttl).await?)
}

async fn leave(kv: &dyn Kv, contender: Contender) {
    if let Err(error) = contender.leave(kv).await {
        tracing::warn!("the next one has to wait until the lease ends: {error}");
    }
}

/// Holds a lock while a command runs, or until Ctrl-C.
pub async fn lock(
    kv: &dyn Kv,
    name: &str,
    ttl: i64,
    command: &[String],
) -> anyhow::Result<ExitCode> {
    let contender = enter(kv, name, "", ttl).await?;
    let hold = async {
        contender.wait_for_turn(kv).await?;
        let Some((program, arguments)) = command.split_first() else {
            Text(contender.key().clone()).print()?;
            return std::future::pending().await;
        };
        let status = tokio::process::Command::new(program)
            .args(arguments)
            .env("ONEFOLD_LOCK_KEY", Text(contender.key().clone()).to_string())
            .kill_on_drop(true)
            .status()
            .await
            .with_context(|| format!("cannot run {program:?}"))?;
        // As a shell says which signal ended a command.
        let code = status.code().or_else(|| Some(128 + status.signal()?));
        let code = code.and_then(|code| u8::try_from(code).ok());
        anyhow::Ok(code.map_or(ExitCode::FAILURE, ExitCode::from))
    };
    let outcome = while_alive(kv, &contender, hold).await;
    leave(kv, contender).await;
    Ok(outcome?.unwrap_or(ExitCode::SUCCESS))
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
    let outcome = while_alive(kv, &contender, lead).await;
    leave(kv, contender).await;
    outcome?;
    Ok(())
}

/// Runs `work` while the lease is kept alive. `None` when Ctrl-C ended it.
async fn while_alive<T>(
    kv: &dyn Kv,
    contender: &Contender,
    work: impl Future<Output = anyhow::Result<T>>,
) -> anyhow::Result<Option<T>> {
    tokio::select! {
        outcome = work => outcome.map(Some),
        lost = contender.keep_until_lost(kv) => {
            Err(lost).context("the lease was lost, and what it held with it")
        }
        () = stop_signal() => Ok(None),
    }
}

/// Waits for Ctrl-C or SIGTERM: either way what is held is given up at once.
async fn stop_signal() {
    if interrupted().await.is_err() {
        // Without the one signal there is still the other.
        tokio::signal::ctrl_c().await.unwrap_or_default();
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
