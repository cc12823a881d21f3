//! The policies that the flags `--bucket`, `--read-only` and `--objects-only` stand for.

use serde_json::json;

/// What the name of a bucket follows in a policy.
const ARN: &str = "arn:aws:s3:::";

/// The actions of `--read-only`.
pub const READING: &[&str] = &["s3:Get*", "s3:List*"];

/// The actions of `--objects-only`. Many clients create their bucket before each upload.
pub const ON_OBJECTS: &[&str] = &[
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

/// A policy that allows only some actions, or only some buckets. The limit that is not given stays as in the `former` one.
pub fn limits(actions: Option<&[&str]>, buckets: &[String], former: Option<&str>) -> String {
    let resources = resources_of(buckets);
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

/// What a policy that [`limits`] has made allows, in words. Nothing for any other policy.
pub fn in_words(policy: &str) -> Option<String> {
    let statement = only_statement(policy).filter(|it| it.get("Condition").is_none())?;
    let what = match &statement["Action"] {
        actions if *actions == json!(READING) => "read",
        actions if *actions == json!(ON_OBJECTS) => "read and write objects",
        actions if *actions == json!(["s3:*"]) => "everything",
        _ => return None,
    };
    let resources = &statement["Resource"];
    if *resources == json!(["*"]) {
        return Some(what.to_owned());
    }
    let bucket = |arn: &serde_json::Value| Some(arn.as_str()?.strip_prefix(ARN)?.to_owned());
    let buckets =
        resources.as_array()?.iter().step_by(2).map(bucket).collect::<Option<Vec<_>>>()?;
    (*resources == resources_of(&buckets)).then(|| format!("{what} in {}", buckets.join(", ")))
}

/// The buckets and all that is in them.
fn resources_of(buckets: &[String]) -> serde_json::Value {
    buckets.iter().flat_map(|name| [format!("{ARN}{name}"), format!("{ARN}{name}/*")]).collect()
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
    fn only_a_policy_from_flags_is_put_into_words() {
        let buckets = ["logs".to_owned(), "photos".to_owned()];
        assert_eq!(in_words(&limits(Some(READING), &[], None)).unwrap(), "read");
        let whole = limits(None, &buckets, None);
        assert_eq!(in_words(&whole).unwrap(), "everything in logs, photos");
        assert_eq!(in_words(&whole.replace("photos/*", "photos/2026/*")), None);
        assert_eq!(in_words(&with_statement(&whole, json!({ "Effect": "Deny" }))), None);
    }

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
