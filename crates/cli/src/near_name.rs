//! "Did you mean …?" for a name that does not exist.

use std::time::Duration;

use anyhow::anyhow;
use onefold_client::Client;

/// How long a suggestion may hold up an error.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// Two slips of the fingers in a name of six letters are still near.
const SIMILARITY_MIN: f64 = 0.66;

/// The end of an error that suggests the nearest of the known names; empty if none is near.
pub fn suggestion(typed: &str, known: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    let scored = known.into_iter().map(|name| {
        let name = name.as_ref().to_owned();
        (strsim::normalized_damerau_levenshtein(&typed.to_lowercase(), &name.to_lowercase()), name)
    });
    let near = scored.filter(|(similarity, name)| *similarity >= SIMILARITY_MIN && name != typed);
    match near.max_by(|one, other| one.0.total_cmp(&other.0)) {
        Some((_, name)) => format!("; did you mean {name:?}?"),
        None => String::new(),
    }
}

/// Adds a suggestion to an error about something that the cluster does not have. It comes from a list that this
/// login may ask for anyway.
pub async fn suggest(client: &Client, error: anyhow::Error) -> anyhow::Error {
    let line = crate::in_one_line(&error);
    let Some((kind, typed)) = missing(&line) else { return error };
    let Ok(Some(known)) = tokio::time::timeout(LOOKUP_TIMEOUT, names(client, kind)).await else {
        return error;
    };
    let suggestion = suggestion(typed, known);
    if !suggestion.is_empty() {
        return anyhow!("{line}{suggestion}");
    }
    // S3 clients get the same words, which therefore name no command.
    if kind == "bucket" && line.ends_with("create it first") {
        return anyhow!("{line} with `onefold fs mkdir`, or see `onefold fs ls /`");
    }
    error
}

/// The kind and the name in `there is no KIND "NAME"`. Nodes send most of these errors as text.
fn missing(line: &str) -> Option<(&str, &str)> {
    let (_, rest) = line.split_once("there is no ")?;
    let (kind, rest) = rest.split_once(" \"")?;
    let (name, _) = rest.split_once('"')?;
    Some((kind, name))
}

async fn names(client: &Client, kind: &str) -> Option<Vec<String>> {
    Some(match kind {
        "bucket" => named(client.files().list_buckets().await.ok()?, |bucket| bucket.name),
        "keyspace" => named(client.keyspaces().await.ok()?, |keyspace| keyspace.name),
        "service" => named(client.services().await.ok()?, |service| service.name),
        "user" => named(client.users().await.ok()?, |user| user.name),
        "webhook" => named(client.webhooks().await.ok()?, |webhook| webhook.name),
        "provider" => named(client.providers().await.ok()?, |info| info.provider.name),
        "account" => named(client.s3_accounts().await.ok()?, |account| account.name),
        "access key" => named(client.s3_keys().await.ok()?, |key| key.access_key),
        "named key" => named(client.named_keys().await.ok()?, |key| key.name),
        "group" => {
            let holders = client.rights().await.ok()?.into_iter().map(|info| info.holder);
            let groups = holders.filter_map(|holder| match holder {
                onefold_admin::Holder::Group(name) => Some(name),
                onefold_admin::Holder::User(_) => None,
            });
            groups.collect()
        }
        _ => return None,
    })
}

fn named<T>(things: Vec<T>, name: impl Fn(T) -> String) -> Vec<String> {
    things.into_iter().map(name).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_near_name_is_suggested() {
        let known = ["photos", "logs", "a"];
        for typed in ["phtoos", "photo", "Photos", "fotos"] {
            assert_eq!(suggestion(typed, known), "; did you mean \"photos\"?", "{typed}");
        }
        for typed in ["videos", "b", "", "logs"] {
            assert_eq!(suggestion(typed, known), "", "{typed}");
        }
    }
}
