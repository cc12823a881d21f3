//! `onefold s3`: what is managed of the S3 API.

use clap::Subcommand;
use serde_json::json;

use crate::Global;
use crate::access_keys::{self, KeyCommand};
use crate::accounts::{self, AccountCommand};
use crate::kms::{self, KmsCommand};
use crate::output::print_outcome;
use crate::webhooks::{self, WebhookCommand};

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
