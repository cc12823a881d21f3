//! Encryption as people meet it: a node's flags, logins, users and tokens.

mod device_login;
pub mod flags;
pub mod holders;
mod import;
pub mod jobs;
pub mod keys;
pub mod login;
pub mod plaintext_nodes;
pub mod providers;
mod revoke;
pub mod users;
mod vault;

use std::ffi::OsString;
use std::time::Duration;

use anyhow::ensure;
use onefold_admin::TOKEN_LIFETIME_MAX;

use crate::duration;
use crate::output::{Format, print_outcome};

/// The flag of the verbs that make tokens.
#[derive(clap::Args)]
pub struct TokenArgs {
    /// How long the token can be used, such as 90s or 24h; at most a week.
    #[arg(long, default_value = "1h", value_name = "TIME", value_parser = token_lifetime)]
    pub valid_for: Duration,
}

/// Refuses a token where it is often put by mistake, before an error quotes it.
pub fn check_token_places(arguments: &[OsString]) -> anyhow::Result<()> {
    let is_misplaced = |pair: &[OsString]| {
        ["login", "start", "--join", "--login", "--endpoint"].iter().any(|word| pair[0] == *word)
            && pair[1].to_string_lossy().parse::<onefold_tls::Token>().is_ok()
    };
    ensure!(
        !arguments.windows(2).any(is_misplaced),
        "a token belongs in ONEFOLD_TOKEN, or after --token"
    );
    Ok(())
}

fn token_lifetime(text: &str) -> anyhow::Result<Duration> {
    let lifetime = duration::parse(text)?;
    ensure!((Duration::from_secs(1)..=TOKEN_LIFETIME_MAX).contains(&lifetime), "give 1s to 168h");
    Ok(lifetime)
}

impl TokenArgs {
    /// Prints the token alone, for scripts, and beside it how it is used.
    pub fn print(&self, format: Format, token: &str, usage: &str) -> anyhow::Result<()> {
        let seconds = self.valid_for.as_secs();
        if format == Format::Table {
            let lifetime = onefold_admin::words::duration(seconds);
            eprintln!(
                "this token works once, for {lifetime}; with it in ONEFOLD_TOKEN, run `{usage}`"
            );
        }
        print_outcome(format, &serde_json::json!({ "token": token, "valid_for_s": seconds }), token)
    }
}
