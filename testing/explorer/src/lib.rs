//! Whole clusters of the real program under the hypervisor. A seed draws what goes wrong and what the operator does,
//! and judges look at the result from outside.
//!
//! A run is a series of *episodes*. Each begins with a healthy cluster, runs under the load of clients, and ends with
//! an operator who does only what `onefold doctor` and the program's errors advise. Then the judges read everything.
//!
//! | file | job |
//! | --- | --- |
//! | `plan` | the size and settings of a seed's cluster |
//! | `episodes/` | faults, and what operators do |
//! | `advice` | the operator who follows advice until the cluster has healed |
//! | `judges` | what has to hold then |
//! | `load`, `ledger`, `access` | the clients; what they may read; their ways into a node |
//! | `run`, `site`, `node`, `command` | the state of a run; a cluster; one machine; one command line |
//!
//! This crate must never look inside a node: it knows what users and operators can know.
//!
//! Internal to Onefold: this crate has no stable API.

mod access;
mod advice;
mod command;
mod episodes;
mod judges;
mod ledger;
mod load;
mod node;
mod plan;
mod run;
mod site;

use std::path::Path;

use anyhow::Context;

pub use self::episodes::Episode;
pub use self::plan::Choices;
use self::run::{Run, note};

/// Plays the episodes of a seed with this `onefold` program, and tells each step on standard error.
/// The caller must be a guest of the hypervisor.
///
/// # Errors
/// The first violation.
pub fn explore(program: &Path, seed: u64, choices: &Choices) -> anyhow::Result<()> {
    // Every process inherits the folder, so that commands name files as a person would.
    std::env::set_current_dir(std::env::temp_dir())?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let mut run = Run::begin(program, seed, choices).await.context("forming the cluster")?;
        for number in 0..choices.count() {
            let named = choices.episodes.get(number).copied();
            let episode = named.unwrap_or_else(|| Episode::draw(&mut run));
            note(format_args!("== {episode}"));
            play(&mut run, episode).await.with_context(|| episode.to_string())?;
        }
        Ok(())
    })
}

async fn play(run: &mut Run, episode: Episode) -> anyhow::Result<()> {
    let clients = run.load.clone().run();
    let operator = async {
        episode.play(run).await?;
        advice::heal(run).await
    };
    tokio::select! {
        biased;
        violation = clients => return Err(violation),
        healed = operator => healed?,
    }
    judges::judge(run).await
}
