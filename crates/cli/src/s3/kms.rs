//! `onefold s3 kms`: the named keys of SSE-KMS.

use anyhow::Context;
use clap::Subcommand;
use onefold_admin::{ClusterReport, NamedKey, NewNamedKey};
use onefold_client::Client;
use serde_json::json;

use crate::output::{Format, fields_of, print_fields, print_outcome, print_rows, time_in_utc};

const HEAD: [&str; 5] = ["name", "held by", "state", "versions", "rotated (UTC)"];

/// What can be done with named keys.
#[derive(Subcommand)]
pub enum KmsCommand {
    /// Create a key that requests and buckets can name.
    Create {
        /// Its name. Requests that name no key get the key `default`.
        name: String,
        /// The key of Vault's transit engine that protects it. Without one, the cluster holds the key.
        #[arg(long, value_name = "NAME")]
        vault_key: Option<String>,
    },
    /// List the keys, without their secrets.
    List,
    /// Show one key, without its secret.
    Show {
        /// The key.
        name: String,
    },
    /// Give a key a new version for new objects. No object is rewritten, and all stay readable.
    Rotate {
        /// The key.
        name: String,
    },
    /// Refuse to read and write the objects of a key, until it is enabled again.
    Disable {
        /// The key.
        name: String,
    },
    /// Enable a key again.
    Enable {
        /// The key.
        name: String,
    },
    /// Remove a disabled key. Its objects can never be read again, unless a backup has the key.
    Remove {
        /// The key.
        name: String,
    },
}

/// Runs the command.
pub async fn run(command: KmsCommand, client: &Client, format: Format) -> anyhow::Result<()> {
    let (done, name) = match command {
        KmsCommand::List => return list(client, format).await,
        KmsCommand::Show { name } => return show(client, &name, format).await,
        KmsCommand::Create { name, vault_key } => {
            let mut new = NewNamedKey::default();
            new.name = name;
            new.vault_key = vault_key;
            client.create_named_key(&new).await.map_err(crate::usage::if_invalid)?;
            ("created", new.name)
        }
        KmsCommand::Rotate { name } => {
            client.rotate_named_key(&name).await?;
            ("rotated", name)
        }
        KmsCommand::Disable { name } => {
            client.disable_named_key(&name).await?;
            ("disabled", name)
        }
        KmsCommand::Enable { name } => {
            client.enable_named_key(&name).await?;
            ("enabled", name)
        }
        KmsCommand::Remove { name } => {
            client.remove_named_key(&name).await?;
            ("removed", name)
        }
    };
    print_outcome(format, &json!({ done: name }), &format!("{done} {name}"))
}

async fn list(client: &Client, format: Format) -> anyhow::Result<()> {
    print_rows(format, &HEAD, &client.named_keys().await?, row)
}

async fn show(client: &Client, name: &str, format: Format) -> anyhow::Result<()> {
    let key = client.named_keys().await?.into_iter().find(|key| key.name == name);
    let key = key.with_context(|| {
        format!("there is no named key {name:?}; `onefold s3 kms list` shows them")
    })?;
    print_fields(format, &key, &fields_of(&HEAD, row(&key)))
}

fn row(key: &NamedKey) -> Vec<String> {
    let holder = key.vault_key.as_ref().map(|vault_key| format!("Vault's key {vault_key}"));
    vec![
        key.name.clone(),
        holder.unwrap_or_else(|| "the cluster".to_owned()),
        if key.is_disabled { "disabled" } else { "enabled" }.to_owned(),
        key.versions.to_string(),
        time_in_utc(key.rotated.get()),
    ]
}

/// The line for `onefold status`, if there are named keys.
pub fn summary(report: &ClusterReport) -> Option<String> {
    let keyrings = || report.nodes.iter().filter_map(|member| member.keyring.as_ref());
    let keys = keyrings().map(|keyring| keyring.keys).max().filter(|keys| *keys > 0)?;
    let mut line = format!("named keys: {keys}");
    if keyrings().any(|keyring| keyring.vault_problem.is_some() || keyring.damage.is_some()) {
        line += "; not all can be used, see `onefold doctor`";
    }
    Some(line)
}
