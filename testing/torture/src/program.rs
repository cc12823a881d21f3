//! Runs commands of the nodes' program, for what only its command line does: backups, imports, standbys and mounts.

use std::path::PathBuf;
use std::process::Stdio;

use anyhow::{Context, ensure};
use serde_json::Value;
use tokio::process::Command;
use tokio::time::timeout;

use crate::cluster::CHANGE_TIMEOUT;

/// The program, as a client of one cluster.
#[derive(Clone)]
pub struct Program {
    pub path: PathBuf,
    /// The peer addresses of the nodes.
    pub endpoints: Vec<String>,
    /// The file of an administrator's login, if the cluster is encrypted.
    pub login: Option<PathBuf>,
    /// Where it looks for its configuration, in place of the user's folder.
    pub config_home: PathBuf,
}

impl Program {
    /// Gives a command of the program all that comes before its verb.
    pub fn configure(&self, command: &mut Command) {
        // The user's variables may name other clusters, keys and targets.
        let kept = std::env::vars_os().filter(|(name, _)| name == "PATH" || name == "TMPDIR");
        command.env_clear().envs(kept).env("XDG_CONFIG_HOME", &self.config_home);
        command.args(["--output=json", "--endpoint", &self.endpoints.join(",")]);
        if let Some(login) = &self.login {
            command.arg("--login").arg(login);
        }
        command.stdin(Stdio::null()).kill_on_drop(true);
    }

    /// Returns what the command prints as JSON. Fails with its message unless its exit code is 0.
    pub async fn run(&self, words: &[&str]) -> anyhow::Result<Value> {
        self.run_with(&[], words).await
    }

    /// The same with these environment variables.
    pub async fn run_with(
        &self,
        variables: &[(&str, &str)],
        words: &[&str],
    ) -> anyhow::Result<Value> {
        let outcome = self.attempt_with(variables, words).await?;
        let name = name_of(words);
        ensure!(outcome.has_succeeded, "{name} fails: {}", outcome.said);
        serde_json::from_str(&outcome.printed).with_context(|| format!("{name} prints no JSON"))
    }

    /// Runs a command that may fail.
    pub async fn attempt(&self, words: &[&str]) -> anyhow::Result<Outcome> {
        self.attempt_with(&[], words).await
    }

    async fn attempt_with(
        &self,
        variables: &[(&str, &str)],
        words: &[&str],
    ) -> anyhow::Result<Outcome> {
        let mut command = Command::new(&self.path);
        self.configure(&mut command);
        command.envs(variables.iter().copied()).args(words);
        let output = timeout(CHANGE_TIMEOUT, command.output()).await;
        let output = output.with_context(|| format!("{} does not end", name_of(words)))??;
        Ok(Outcome {
            has_succeeded: output.status.success(),
            printed: String::from_utf8_lossy(&output.stdout).into_owned(),
            said: String::from_utf8_lossy(&output.stderr).trim().to_owned(),
        })
    }
}

/// How a command has ended.
pub struct Outcome {
    pub has_succeeded: bool,
    /// Its standard output.
    pub printed: String,
    /// Its standard error.
    pub said: String,
}

impl Outcome {
    pub fn mentions(&self, text: &str) -> bool {
        self.printed.contains(text) || self.said.contains(text)
    }
}

fn name_of(words: &[&str]) -> String {
    format!("`onefold {}`", words.join(" "))
}
