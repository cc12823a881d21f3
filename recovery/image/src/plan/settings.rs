//! The settings of a bucket that is restored under another name.

use std::collections::BTreeMap;

use bytes::Bytes;
use onefold_files::BucketSetting;
use serde_json::Value;

/// By their numbers.
pub(super) type Settings = Vec<(u8, Bytes)>;

/// A copy must neither call the webhooks of its original, nor expire the files that it was made to rescue. Its policy
/// has to be about itself.
pub(super) fn renamed(mut settings: Settings, from: &str, to: &str) -> Settings {
    let left_out = [BucketSetting::Notifications.number(), BucketSetting::Lifecycle.number()];
    settings.retain(|(number, _)| !left_out.contains(number));
    for (number, value) in &mut settings {
        if *number == BucketSetting::Policy.number()
            && let Some(policy) = renamed_policy(value, from, to)
        {
            *value = policy.into();
        }
    }
    settings
}

/// Nothing for a damaged policy. The resources of a bucket's policy can name no other bucket.
fn renamed_policy(policy: &[u8], from: &str, to: &str) -> Option<String> {
    // Written anew, no name has escapes.
    let text = serde_json::from_slice::<Value>(policy).ok()?.to_string();
    Some(text.replace(&format!("\"arn:aws:s3:::{from}"), &format!("\"arn:aws:s3:::{to}")))
}

/// The saved settings of a bucket, without the access that the bucket has taken away since. Nor do they get what it has
/// given since: the saved files may have been removed before that.
pub(super) fn narrowed(saved: Settings, present: Settings) -> Settings {
    let mut settings = BTreeMap::from_iter(saved);
    let present = BTreeMap::from_iter(present);
    let grants = BucketSetting::Grants.number();
    if settings.get(&grants) != present.get(&grants) {
        settings.remove(&grants);
    }
    for setting in [BucketSetting::PublicAccess, BucketSetting::Ownership, BucketSetting::Owner] {
        let number = setting.number();
        settings.extend(present.get(&number).map(|value| (number, value.clone())));
    }
    let policy = BucketSetting::Policy.number();
    if settings.get(&policy) != present.get(&policy) {
        let common = common_policy(settings.remove(&policy).as_ref(), present.get(&policy));
        settings.extend(common.map(|common| (policy, common)));
    }
    settings.into_iter().collect()
}

/// The statements that both policies have, and the denials of either. Nothing if that leaves none.
fn common_policy(saved: Option<&Bytes>, present: Option<&Bytes>) -> Option<Bytes> {
    let (saved, present) = (statements_of(saved), statements_of(present));
    let is_denial = |statement: &Value| statement["Effect"] == "Deny";
    let mut statements = Vec::new();
    for statement in saved.iter().chain(&present) {
        let is_in_both = saved.contains(statement) && present.contains(statement);
        if (is_in_both || is_denial(statement)) && !statements.contains(statement) {
            statements.push(statement.clone());
        }
    }
    let policy = serde_json::json!({ "Version": "2012-10-17", "Statement": statements });
    (!statements.is_empty()).then(|| policy.to_string().into())
}

/// Without their ids, which two policies may both use.
fn statements_of(policy: Option<&Bytes>) -> Vec<Value> {
    let policy = policy.and_then(|text| serde_json::from_slice::<Value>(text).ok());
    let mut statements = match policy.and_then(|policy| policy.get("Statement").cloned()) {
        Some(Value::Array(statements)) => statements,
        single => Vec::from_iter(single),
    };
    for statement in statements.iter_mut().filter_map(Value::as_object_mut) {
        statement.remove("Sid");
    }
    statements
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn with_policy(statements: &[(&str, &str)]) -> Settings {
        let statement =
            |(effect, who): &(&str, &str)| json!({ "Effect": effect, "Principal": who });
        let statements = Vec::from_iter(statements.iter().map(statement));
        let policy = json!({ "Version": "2012-10-17", "Statement": statements });
        vec![(BucketSetting::Policy.number(), policy.to_string().into())]
    }

    #[test]
    fn a_copy_has_no_lifecycle_rules() {
        let of = |setting: BucketSetting| (setting.number(), Bytes::from_static(b"{}"));
        let saved = vec![of(BucketSetting::Lifecycle), of(BucketSetting::Owner)];
        assert_eq!(renamed(saved, "books", "rescued"), [of(BucketSetting::Owner)]);
    }

    #[test]
    fn a_copy_lets_in_only_whom_its_original_did_then_and_does_now() {
        let saved = with_policy(&[("Allow", "ann"), ("Allow", "bob"), ("Deny", "cy")]);
        let present = with_policy(&[("Allow", "ann"), ("Allow", "dee"), ("Deny", "eve")]);
        let expected = with_policy(&[("Allow", "ann"), ("Deny", "cy"), ("Deny", "eve")]);
        assert_eq!(narrowed(saved.clone(), present), expected);
        assert_eq!(narrowed(saved.clone(), saved.clone()), saved);
        assert_eq!(narrowed(with_policy(&[("Allow", "*")]), Vec::new()), []);
    }
}
