//! Commands that destroy something ask first, if a person is there to answer.

use std::io::{self, IsTerminal};

use anyhow::{Context, ensure};

use crate::Global;

const DECLINED: &str = "nothing was changed; --yes skips the question";

/// Fails unless this may happen in the cluster.
pub fn confirm_in_cluster(consequence: &str, global: &Global) -> anyhow::Result<()> {
    if is_asked(global) {
        name_context(global)?;
    }
    confirm_locally(consequence, global)
}

/// Fails unless this may happen on this machine.
pub fn confirm_locally(consequence: &str, global: &Global) -> anyhow::Result<()> {
    if is_asked(global) {
        let answer = ask(&format!("This {consequence}. Continue? [y/N]"))?;
        ensure!(matches!(answer.to_lowercase().as_str(), "y" | "yes"), DECLINED);
    }
    Ok(())
}

/// Fails unless a person types the name of what is destroyed, or a script gives `--yes`.
pub fn confirm_by_name(consequence: &str, name: &str, global: &Global) -> anyhow::Result<()> {
    if !is_asked(global) {
        // Scripts have always had to say that they mean this one.
        ensure!(global.yes, "this {consequence}; give --yes or --force if that is meant");
        return Ok(());
    }
    name_context(global)?;
    ensure!(ask(&format!("This {consequence}. Type its name to continue:"))? == name, DECLINED);
    Ok(())
}

/// A question that nobody sees would look like a command that hangs.
fn is_asked(global: &Global) -> bool {
    !global.yes && io::stdin().is_terminal() && io::stderr().is_terminal()
}

fn name_context(global: &Global) -> anyhow::Result<()> {
    if let Some(context) = global.target()?.context {
        eprintln!("The context is {context}.");
    }
    Ok(())
}

fn ask(question: &str) -> anyhow::Result<String> {
    eprint!("{question} ");
    let mut answer = String::new();
    io::stdin().read_line(&mut answer).context("cannot read standard input")?;
    Ok(answer.trim().to_owned())
}
