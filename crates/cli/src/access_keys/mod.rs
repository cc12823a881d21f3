//! `onefold s3 key`: access keys of the S3 API.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, ensure};
use clap::{Args, Subcommand};
use onefold_admin::{Holder, NewAccountKey, NewS3Key, S3Key, S3KeyDetails, S3KeyName};
use onefold_client::Client;
use serde::Serialize;
use serde_json::json;

use crate::older_nodes::if_supported;
use crate::output::{Format, print_outcome, print_rows, time};
use crate::security::users::read_policy;

/// The actions of `--read-only`.
const READING: &[&str] = &["s3:Get*", "s3:List*"];

/// The actions of `--objects-only`. Many clients create their bucket before each upload.
const ON_OBJECTS: &[&str] = &[
    "s3:Get*",
    "s3:List*",
    "s3:CreateBucket",
    "s3:PutObject",
    "s3:PutObject*Tagging",
    "s3:PutObjectRetention",
    "s3:PutObjectLegalHold",
    "s3:DeleteObject*",
    "s3:AbortMultipartUpload",
];

/// What can be done with access keys.
#[derive(Subcommand)]
pub enum KeyCommand {
    /// Create a key, or give the one of that name a new secret. The secret is shown only now.
    Create(CreateArgs),
    /// List the keys, without their secrets.
    List,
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

/// A key as it is listed.
#[derive(Serialize)]
struct Listed {
    #[serde(flatten)]
    key: S3KeyName,
    account: String,
    user: Option<String>,
    #[serde(flatten)]
    details: S3KeyDetails,
}

/// Runs the verb.
pub async fn run(command: KeyCommand, client: &Client, format: Format) -> anyhow::Result<()> {
    match command {
        KeyCommand::Create(arguments) => create(arguments, client, format).await,
        KeyCommand::List => list(client, format).await,
        KeyCommand::Rotate { access_key, overlap } => {
            print_key(&client.rotate_s3_key(&access_key, overlap).await?, format)
        }
        KeyCommand::Rename { access_key, name } => {
            Ok(client.name_s3_key(&access_key, &name).await?)
        }
        KeyCommand::Remove { access_key } => {
            let existed = client.remove_s3_key(&access_key).await?;
            ensure!(
                existed,
                "there is no access key {access_key:?}; `onefold s3 key list` shows them"
            );
            Ok(())
        }
    }
}

async fn create(arguments: CreateArgs, client: &Client, format: Format) -> anyhow::Result<()> {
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
    let key = key.map_err(crate::usage::if_invalid)?;
    print_key(&key, format)?;
    if has_existed && draws_secret {
        eprintln!("the key existed, and its former secret no longer works");
    }
    for name in bucket.iter().filter(|name| !name.contains(['*', '?'])) {
        if let Err(error) = onefold_files::validate_bucket_name(name) {
            eprintln!("warning: the key opens nothing by --bucket {name:?}: {error}");
        }
    }
    match former {
        Some(policy) if key.policy.as_ref() != Some(&policy) => {
            eprintln!(
                "warning: the key had other limits; `onefold s3 key list --output json` shows those that hold now"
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

fn print_key(key: &S3Key, format: Format) -> anyhow::Result<()> {
    let text = format!("access key  {}\nsecret key  {}", key.access_key, key.secret_key);
    print_outcome(format, key, &text)
}

async fn list(client: &Client, format: Format) -> anyhow::Result<()> {
    let mut accounts = BTreeMap::new();
    for account in client.s3_accounts().await? {
        accounts.extend(account.access_keys.into_iter().map(|key| (key, account.name.clone())));
    }
    let mut users = BTreeMap::new();
    for info in if_supported(client.rights().await)?.unwrap_or_default() {
        let (Holder::User(name) | Holder::Group(name)) = info.holder;
        users.extend(info.access_keys.into_iter().map(|key| (key, name.clone())));
    }
    let details = if_supported(client.s3_key_details().await)?.map(|details| details.decode());
    let mut details = details.transpose()?.unwrap_or_default().keys;
    let mut keys = Vec::new();
    for key in client.s3_keys().await? {
        keys.push(Listed {
            account: accounts.remove(&key.access_key).unwrap_or_default(),
            user: users.remove(&key.access_key),
            details: details.remove(&key.access_key).unwrap_or_default(),
            key,
        });
    }
    print_rows(
        format,
        &["access key", "valid", "may do", "account", "created", "last used", "name"],
        &keys,
        row,
    )
}

fn row(Listed { key, account, user, details }: &Listed) -> Vec<String> {
    let date = |seconds: u64| time(seconds.saturating_mul(1000));
    let mut valid = if key.loopback_only { "on loopback" } else { "everywhere" }.to_owned();
    valid.extend(details.expires_s.map(|expires_s| format!(" until {}", date(expires_s))));
    let may = if key.policy.is_some() { "what its policy says" } else { "everything" };
    let rights = match (user, &details.made_for) {
        (Some(user), _) => format!("at most what {user} may"),
        (None, Some(former)) => format!("nothing: it was made for a former user {former}"),
        (None, None) => may.to_owned(),
    };
    vec![
        key.access_key.clone(),
        valid,
        rights,
        account.clone(),
        details.created_s.map_or("-".to_owned(), date),
        details.last_used_s.map_or("-".to_owned(), date),
        details.name.clone().unwrap_or_default(),
    ]
}

/// A policy that allows only some actions, or only some buckets. The limit that is not given stays as in the `former` one.
fn limits(actions: Option<&[&str]>, buckets: &[String], former: Option<&str>) -> String {
    let of_bucket = |name| [format!("arn:aws:s3:::{name}"), format!("arn:aws:s3:::{name}/*")];
    let resources: serde_json::Value = buckets.iter().flat_map(of_bucket).collect();
    let simple = former.and_then(only_statement);
    // In any other policy the two limits cannot be told apart, so the given one is added to it.
    if simple.is_none()
        && actions.is_some() == buckets.is_empty()
        && let Some(former) = former
    {
        let denial = if let Some(actions) = actions {
            json!({ "Effect": "Deny", "NotAction": actions, "Resource": ["*"] })
        } else {
            json!({ "Effect": "Deny", "Action": ["s3:*"], "NotResource": resources })
        };
        return with_statement(former, denial);
    }
    let everything = || json!({ "Effect": "Allow", "Action": ["s3:*"], "Resource": ["*"] });
    let mut statement = simple.unwrap_or_else(everything);
    if let Some(actions) = actions {
        statement["Action"] = json!(actions);
    }
    if !buckets.is_empty() {
        statement["Resource"] = resources;
    }
    json!({ "Version": "2012-10-17", "Statement": [statement] }).to_string()
}

/// A policy with one more statement, unless it has that. One that cannot be read has no others.
fn with_statement(policy: &str, statement: serde_json::Value) -> String {
    let mut policy: serde_json::Map<_, _> = serde_json::from_str(policy).unwrap_or_default();
    let mut statements = match policy.remove("Statement") {
        Some(serde_json::Value::Array(statements)) => statements,
        single => Vec::from_iter(single),
    };
    if !statements.contains(&statement) {
        statements.push(statement);
    }
    policy.insert("Statement".to_owned(), statements.into());
    serde_json::Value::Object(policy).to_string()
}

/// The statement of a policy that does no more than allow some actions on some resources.
fn only_statement(policy: &str) -> Option<serde_json::Value> {
    let policy: serde_json::Value = serde_json::from_str(policy).ok()?;
    let [statement] = policy["Statement"].as_array()?.as_slice() else { return None };
    let has = |field: &str| statement.get(field).is_some();
    (statement["Effect"] == "Allow" && has("Action") && has("Resource")).then(|| statement.clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_limit_only_narrows_a_policy_of_several_statements() {
        let allow = |action| json!({ "Effect": "Allow", "Action": action, "Resource": "*" });
        let former =
            json!({ "Statement": [allow("s3:GetObject"), allow("s3:ListBucket")] }).to_string();
        for (actions, buckets) in
            [(Some(READING), vec![]), (Some(ON_OBJECTS), vec![]), (None, vec!["logs".to_owned()])]
        {
            let narrowed = limits(actions, &buckets, Some(&former));
            onefold_authz::s3::check_key_policy(&narrowed).unwrap();
            assert_eq!(limits(actions, &buckets, Some(&narrowed)), narrowed);
            let policy: serde_json::Value = serde_json::from_str(&narrowed).unwrap();
            assert_eq!(policy["Statement"][0], allow("s3:GetObject"));
            assert_eq!(policy["Statement"][2]["Effect"], "Deny");
        }
    }
}
