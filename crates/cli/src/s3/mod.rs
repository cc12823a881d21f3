//! `onefold s3`: what is managed of the S3 API.

mod access_keys;
mod accounts;
pub mod kms;
pub mod webhooks;

use clap::Subcommand;
use serde_json::json;

use self::access_keys::KeyCommand;
use self::accounts::AccountCommand;
use self::kms::KmsCommand;
use self::webhooks::WebhookCommand;
use crate::Global;
use crate::output::print_outcome;

/// What can be managed.
#[derive(Subcommand)]
pub enum S3Command {
    /// Access keys.
    #[command(subcommand)]
    Key(KeyCommand),
    /// Accounts: whose buckets, objects and access keys are.
    #[command(subcommand)]
    Account(AccountCommand),
    /// Webhooks: where buckets may send their events.
    #[command(subcommand)]
    Webhook(WebhookCommand),
    /// Named keys for SSE-KMS, in the cluster or in Vault.
    #[command(subcommand)]
    Kms(KmsCommand),
    /// Show or set the object ownership of buckets that are created without one. With ObjectWriter they
    /// take ACLs such as public-read.
    ObjectOwnership {
        /// What it is to be from now on.
        #[arg(value_parser = ["BucketOwnerEnforced", "BucketOwnerPreferred", "ObjectWriter"])]
        ownership: Option<String>,
    },
}

impl S3Command {
    /// What it does that cannot be undone.
    pub fn consequence(&self) -> Option<String> {
        Some(match self {
            Self::Key(KeyCommand::Remove { access_key }) => {
                format!("removes the access key {access_key}")
            }
            Self::Key(KeyCommand::Rotate { access_key, overlap }) if overlap.is_zero() => {
                format!("ends the access key {access_key} at once")
            }
            Self::Kms(KmsCommand::Remove { name }) => {
                format!("removes the key {name}, whose objects can never be read again")
            }
            Self::Webhook(WebhookCommand::Remove { name }) => {
                format!("removes the webhook {name}")
            }
            Self::Webhook(WebhookCommand::Skip { name, bucket, .. }) => {
                format!("gives up events of {bucket} that {name} has not got")
            }
            _ => return None,
        })
    }
}

/// Runs the verb.
pub async fn run(command: S3Command, global: &Global) -> anyhow::Result<()> {
    let client = &global.client().await?;
    let format = global.format();
    match command {
        S3Command::Key(command) => access_keys::run(command, client, global).await,
        S3Command::Account(command) => accounts::run(command, client, format).await,
        S3Command::Kms(command) => kms::run(command, client, format).await,
        S3Command::Webhook(command) => webhooks::run(command, client, format).await,
        S3Command::ObjectOwnership { ownership } => {
            let ownership = client.object_ownership(ownership).await?;
            print_outcome(format, &json!({ "object_ownership": ownership }), &ownership)
        }
    }
}
