//! How access keys are printed.

use std::collections::BTreeMap;

use anyhow::Context;
use onefold_admin::{Holder, S3KeyDetails, S3KeyName};
use onefold_client::Client;
use serde::Serialize;

use super::{policy, unknown};
use crate::older_nodes::if_supported;
use crate::output::{Format, compact_policy, fields_of, print_fields, print_rows, time};

const HEAD: [&str; 7] =
    ["access key", "valid", "may do", "account", "created", "last used", "name"];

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

/// Prints all keys.
pub async fn list(client: &Client, format: Format) -> anyhow::Result<()> {
    print_rows(format, &HEAD, &all(client).await?, row)
}

/// Prints one key.
pub async fn one(client: &Client, access_key: &str, format: Format) -> anyhow::Result<()> {
    let found = all(client).await?.into_iter().find(|it| it.key.access_key == access_key);
    let listed = found.with_context(|| unknown(access_key))?;
    let mut fields = fields_of(&HEAD, row(&listed));
    fields.extend([
        ("acts as", listed.details.acts_as.clone().unwrap_or_default()),
        ("policy", listed.key.policy.as_deref().map(compact_policy).unwrap_or_default()),
    ]);
    print_fields(format, &listed, &fields)
}

async fn all(client: &Client) -> anyhow::Result<Vec<Listed>> {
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
    let listed = |key: S3KeyName| Listed {
        account: accounts.remove(&key.access_key).unwrap_or_default(),
        user: users.remove(&key.access_key),
        details: details.remove(&key.access_key).unwrap_or_default(),
        key,
    };
    Ok(client.s3_keys().await?.into_iter().map(listed).collect())
}

fn row(Listed { key, account, user, details }: &Listed) -> Vec<String> {
    let date = |seconds: u64| time(seconds.saturating_mul(1000));
    let mut valid = if key.loopback_only { "on loopback" } else { "everywhere" }.to_owned();
    valid.extend(details.expires_s.map(|expires_s| format!(" until {}", date(expires_s))));
    let in_words = |text| policy::in_words(text).unwrap_or_else(|| "what its policy says".into());
    let limit = key.policy.as_deref().map(in_words);
    let rights = match (user, &details.made_for, limit) {
        (Some(user), _, Some(limit)) => format!("{limit}, and at most what {user} may"),
        (Some(user), _, None) => format!("at most what {user} may"),
        (None, Some(former), _) => format!("nothing: it was made for a former user {former}"),
        (None, None, limit) => limit.unwrap_or_else(|| "everything".into()),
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
