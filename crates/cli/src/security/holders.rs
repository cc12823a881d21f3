//! How users and groups are printed.

use anyhow::Context;
use onefold_admin::{Grant, Holder, HolderInfo, NetworkGrant};
use onefold_client::Client;
use serde_json::{Value, json};

use crate::output::{Format, compact_policy, print_fields, print_rows};

const USER_HEAD: &[&str] = &["name", "role", "groups", "grants", "policy", "keys"];
const GROUP_HEAD: &[&str] = &["name", "users", "grants", "policy"];

/// Prints all users, or all groups.
pub async fn list(client: &Client, of_users: bool, format: Format) -> anyhow::Result<()> {
    let head = if of_users { USER_HEAD } else { GROUP_HEAD };
    let rows = rows(client, |info| info.role.is_some() == of_users).await?;
    print_rows(format, head, &rows, |row| {
        let cell = |name: &&str| match &row[name] {
            Value::String(_) if *name == "policy" => "yes".to_owned(),
            other => text_of(other),
        };
        head.iter().map(cell).collect()
    })
}

/// Prints one user or group.
pub async fn show(client: &Client, holder: Holder, format: Format) -> anyhow::Result<()> {
    let (kind, name, head) = match &holder {
        Holder::User(name) => ("user", name, USER_HEAD),
        Holder::Group(name) => ("group", name, GROUP_HEAD),
    };
    let row = rows(client, |info| info.holder == holder).await?.pop();
    let row =
        row.with_context(|| format!("there is no {kind} {name:?}; see `onefold {kind} list`"))?;
    let field = |name: &&'static str| match &row[name] {
        Value::String(policy) if *name == "policy" => (*name, compact_policy(policy)),
        other => (*name, text_of(other)),
    };
    print_fields(format, &row, &Vec::from_iter(head.iter().map(field)))
}

async fn rows(
    client: &Client,
    is_wanted: impl Fn(&HolderInfo) -> bool,
) -> anyhow::Result<Vec<Value>> {
    let (all, on_network) = tokio::try_join!(client.rights(), client.network_grants())?;
    let row = |HolderInfo { holder, role, rights, memberships, access_keys }| {
        let mut grants: Vec<String> = rights.grants.iter().map(Grant::to_string).collect();
        grants.extend(on_network.get(&holder).into_iter().flatten().map(NetworkGrant::to_string));
        match holder {
            Holder::User(name) => {
                json!({ "name": name, "role": role, "groups": memberships, "grants": grants, "policy": rights.policy, "keys": access_keys })
            }
            Holder::Group(name) => {
                json!({ "name": name, "users": memberships, "grants": grants, "policy": rights.policy })
            }
        }
    };
    Ok(all.into_iter().filter(is_wanted).map(row).collect())
}

/// A text as it is, or the words of a list. Those with a space or a quote in them are quoted.
fn text_of(value: &Value) -> String {
    let Value::Array(items) = value else { return value.as_str().unwrap_or_default().to_owned() };
    let word = |item: &Value| match item.as_str() {
        Some(text) if !text.contains(|sign: char| sign.is_whitespace() || sign == '"') => {
            text.to_owned()
        }
        _ => item.to_string(),
    };
    Vec::from_iter(items.iter().map(word)).join(" ")
}
