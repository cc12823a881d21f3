//! Whole clusters of the real program under the hypervisor. A seed draws what goes wrong and what the operator does,
//! and judges look at the result from outside.
//!
//! A run is a series of *episodes*. Each begins with a healthy cluster, runs under the load of clients, and ends with
//! an operator who does only what `onefold doctor` and the program's errors advise. Then the judges read everything.
//!
//! | file | job |
//! | --- | --- |
//! | `choices`, `plan` | what the caller decides; the size and settings of a seed's cluster |
//! | `episodes/` | faults, and what operators do |
//! | `outages` | faults that are timed to meet a command |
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
mod choices;
mod command;
mod episodes;
mod judges;
mod ledger;
mod load;
mod node;
mod outages;
mod plan;
mod run;
mod site;

use std::path::Path;

use anyhow::Context;
use rand::RngExt;

pub use self::choices::Choices;
use self::command::note;
pub use self::episodes::Episode;
pub use self::plan::Setup;
use self::run::Run;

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
        let mut run =
            Run::begin(program, seed, &choices.setup).await.context("forming the cluster")?;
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
        let outages = run.site.outages.clone();
        if episode.bears_outages() && run.random.random() {
            outages.begin();
        }
        episode.play(run).await?;
        advice::heal(run).await?;
        // The last piece of advice may have met one.
        if outages.end().await? {
            advice::heal(run).await?;
        }
        anyhow::Ok(())
    };
    tokio::select! {
        biased;
        violation = clients => return Err(violation),
        healed = operator => healed?,
    }
    judges::judge(run).await
}
