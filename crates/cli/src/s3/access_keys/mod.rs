//! `onefold s3 key`: access keys of the S3 API.

mod policy;
mod show;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, ensure};
use clap::{Args, Subcommand};
use onefold_admin::{NewAccountKey, NewS3Key, S3Key};
use onefold_client::{Client, ClientError};

use crate::near_name::suggestion;
use crate::output::{Format, print_outcome};
use crate::security::users::read_policy;
use crate::{Global, question};
use policy::{ON_OBJECTS, READING, limits};

/// What can be done with access keys.
#[derive(Subcommand)]
pub enum KeyCommand {
    /// Create a key, or give the one of that name a new secret. The secret is shown only now.
    Create(CreateArgs),
    /// List the keys, without their secrets.
    List,
    /// Show one key with its policy, without its secret.
    Show {
        /// The access key.
        access_key: String,
    },
    /// Make a successor with the rights of a key. The key goes on working for a while, and is then removed.
    Rotate {
        /// The access key.
        access_key: String,
        /// For how long both work, such as 0s or 7d.
        #[arg(long, default_value = "24h", value_name = "TIME", value_parser = crate::duration::parse)]
        overlap: Duration,
    },
    /// Say what a key is for.
    Rename {
        /// The access key.
        access_key: String,
        /// Any text; an empty one removes the name.
        name: String,
    },
    /// Remove a key.
    Remove {
        /// The access key.
        access_key: String,
    },
}

/// A new key. One that exists keeps its user, its account and the limits that are not given.
#[derive(Args)]
pub struct CreateArgs {
    /// The access key; drawn at random without it.
    #[arg(long, env = "ONEFOLD_ACCESS_KEY")]
    access_key: Option<String>,
    /// The secret; drawn at random without it.
    #[arg(long, env = "ONEFOLD_SECRET_KEY", hide_env_values = true)]
    secret_key: Option<String>,
    /// Valid for connections from the node's own machine only.
    #[arg(long, env = "ONEFOLD_LOOPBACK_ONLY")]
    loopback_only: bool,
    /// It may read, and change nothing.
    #[arg(long, env = "ONEFOLD_READ_ONLY")]
    read_only: bool,
    /// It may read, write and delete objects, but not change who may use a bucket, nor its other settings.
    #[arg(long, conflicts_with = "read_only")]
    objects_only: bool,
    /// A bucket that it may use, of several if need be; without any, it may use all.
    #[arg(long, env = "ONEFOLD_BUCKET", value_name = "NAME", value_delimiter = ',')]
    bucket: Vec<String>,
    /// A file with a policy in IAM's language that says what it may do.
    #[arg(long, env = "ONEFOLD_POLICY", value_name = "FILE", conflicts_with_all = ["read_only", "objects_only", "bucket"])]
    policy: Option<PathBuf>,
    /// The account that it is of, which need not exist. Its buckets are its own; others let it into
    /// theirs by a bucket policy or an ACL.
    #[arg(long, env = "ONEFOLD_ACCOUNT", value_name = "NAME")]
    account: Option<String>,
    /// The user whose rights it has. Only an administrator may name another user, or none.
    #[arg(long, value_name = "NAME", conflicts_with = "account")]
    user: Option<String>,
    /// What it is for, as `list` shows it.
    #[arg(long, value_name = "TEXT")]
    name: Option<String>,
}

/// Runs the verb.
pub async fn run(command: KeyCommand, client: &Client, global: &Global) -> anyhow::Result<()> {
    let format = global.format();
    match command {
        KeyCommand::Create(arguments) => create(arguments, client, global).await,
        KeyCommand::List => show::list(client, format).await,
        KeyCommand::Show { access_key } => show::one(client, &access_key, format).await,
        KeyCommand::Rotate { access_key, overlap } => {
            print_key(&client.rotate_s3_key(&access_key, overlap).await?, format)
        }
        KeyCommand::Rename { access_key, name } => {
            Ok(client.name_s3_key(&access_key, &name).await?)
        }
        KeyCommand::Remove { access_key } => {
            ensure!(client.remove_s3_key(&access_key).await?, unknown(&access_key));
            Ok(())
        }
    }
}

async fn create(arguments: CreateArgs, client: &Client, global: &Global) -> anyhow::Result<()> {
    let CreateArgs {
        access_key,
        secret_key,
        loopback_only,
        read_only,
        objects_only,
        bucket,
        policy,
        account,
        user,
        name,
    } = arguments;
    let mut former = None;
    if let Some(access_key) = &access_key {
        // A damaged key fails the listing, and is repaired by this command.
        let keys = client.s3_keys().await.unwrap_or_default();
        former = keys.into_iter().find(|key| key.access_key == *access_key);
    }
    if let Some(key) = &former {
        let consequence = format!("replaces the secret of the access key {}", key.access_key);
        question::confirm_in_cluster(&consequence, global)?;
    }
    let has_existed = former.is_some();
    let former = former.and_then(|key| key.policy);
    let actions = read_only.then_some(READING).or(objects_only.then_some(ON_OBJECTS));
    let is_limited = actions.is_some() || !bucket.is_empty();
    let policy = match policy {
        Some(file) => Some(read_policy(&file)?),
        None => is_limited.then(|| limits(actions, &bucket, former.as_deref())),
    };
    let draws_secret = secret_key.is_none();
    let new = NewS3Key { access_key, secret_key, loopback_only, policy };
    let asks_for_policy = new.policy.is_some();
    let key = match account {
        None if let Some(user) = &user => client.create_user_key(user, new).await,
        None => client.create_s3_key(new).await,
        Some(account) => client.create_account_key(NewAccountKey { account, key: new }).await,
    };
    if key.as_ref().is_err_and(ClientError::is_unanswered) {
        eprintln!(
            "warning: the key may have been created; if `onefold s3 key list` shows it, remove it"
        );
    }
    let key = key.map_err(crate::usage::if_invalid)?;
    print_key(&key, global.format())?;
    if has_existed && draws_secret {
        eprintln!("the key existed, and its former secret no longer works");
    }
    for name in bucket.iter().filter(|name| !name.contains(['*', '?'])) {
        warn_of_mistyped_bucket(client, name).await;
    }
    match former {
        Some(policy) if key.policy.as_ref() != Some(&policy) => {
            eprintln!(
                "warning: the key had other limits; `onefold s3 key show` has those that hold now"
            );
        }
        Some(_) if !asks_for_policy => {
            eprintln!("the key keeps its limits; to lift them, remove it first")
        }
        _ => {}
    }
    if let Some(name) = name {
        let named = client.name_s3_key(&key.access_key, &name).await;
        named.context("the key works, but has no name; run `onefold s3 key rename`")?;
    }
    Ok(())
}

/// A key may be made before its bucket, so only an impossible name or a near one is worth a warning.
async fn warn_of_mistyped_bucket(client: &Client, name: &str) {
    if let Err(error) = onefold_files::validate_bucket_name(name) {
        return eprintln!("warning: the key opens nothing by --bucket {name:?}: {error}");
    }
    let buckets = client.files().list_buckets().await.unwrap_or_default();
    let near = suggestion(name, buckets.iter().map(|bucket| &bucket.name));
    if !near.is_empty() && buckets.iter().all(|bucket| bucket.name != name) {
        eprintln!("warning: there is no bucket {name:?} yet{near}");
    }
}

fn print_key(key: &S3Key, format: Format) -> anyhow::Result<()> {
    let text = format!("access key  {}\nsecret key  {}", key.access_key, key.secret_key);
    print_outcome(format, key, &text)
}

fn unknown(access_key: &str) -> String {
    format!("there is no access key {access_key:?}; `onefold s3 key list` shows them")
}
