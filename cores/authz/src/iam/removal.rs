//! Taking a removed user out of a bucket's policy, so that a later user of that name inherits nothing.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use serde_json::Value;

use super::FIRST_ACCOUNT;
use super::facts::ACCOUNT_ARN;

/// What becomes of a bucket's policy when a user is removed.
#[derive(Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum PolicyWithoutUser {
    /// It gives that user nothing, or cannot be read.
    Unchanged,
    /// This text replaces it.
    Narrowed(String),
    /// It has said nothing else.
    Empty,
}

/// Removes a user from the principals that a policy allows something, and from those that it spares a denial.
pub fn without_user(policy: &[u8], user: &str) -> PolicyWithoutUser {
    let Ok(Value::Object(mut document)) = serde_json::from_slice(policy) else {
        return PolicyWithoutUser::Unchanged;
    };
    let arn = Value::from(format!("{ACCOUNT_ARN}{}:user/{user}", FIRST_ACCOUNT.name()));
    let former = elements(document.remove("Statement").unwrap_or_default());
    let statements = Vec::from_iter(former.iter().filter_map(|statement| without(statement, &arn)));
    if statements == former {
        return PolicyWithoutUser::Unchanged;
    }
    if statements.is_empty() {
        return PolicyWithoutUser::Empty;
    }
    document.insert("Statement".into(), statements.into());
    PolicyWithoutUser::Narrowed(Value::Object(document).to_string())
}

/// A statement without one principal, unless it was only about that one.
fn without(statement: &Value, arn: &Value) -> Option<Value> {
    let allows = statement["Effect"] == "Allow";
    let list = if allows { "Principal" } else { "NotPrincipal" };
    let mut statement = statement.clone();
    let Some(kinds) = statement.get_mut(list).and_then(Value::as_object_mut) else {
        return Some(statement);
    };
    let mut names = elements(kinds.get("AWS").cloned().unwrap_or_default());
    if !names.contains(arn) {
        return Some(statement);
    }
    names.retain(|name| name != arn);
    kinds.remove("AWS");
    if !names.is_empty() {
        kinds.insert("AWS".into(), names.into());
    }
    if !kinds.is_empty() {
        return Some(statement);
    }
    if allows {
        return None;
    }
    statement.as_object_mut()?.remove(list);
    statement["Principal"] = "*".into();
    Some(statement)
}

/// Policies may write a list of one as that element.
fn elements(value: Value) -> Vec<Value> {
    match value {
        Value::Array(elements) => elements,
        single => Vec::from([single]),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const ANN: &str = "arn:aws:iam::onefold:user/ann";
    const BOB: &str = "arn:aws:iam::onefold:user/bob";

    fn after(statements: &Value) -> PolicyWithoutUser {
        without_user(json!({ "Statement": statements }).to_string().as_bytes(), "ann")
    }

    fn narrowed(statement: &Value) -> PolicyWithoutUser {
        PolicyWithoutUser::Narrowed(json!({ "Statement": [statement] }).to_string())
    }

    #[test]
    fn a_user_loses_what_a_policy_allows_and_keeps_what_it_denies() {
        let statement = |effect, names| json!({ "Effect": effect, "Principal": { "AWS": names } });
        assert_eq!(after(&statement("Allow", json!(ANN))), PolicyWithoutUser::Empty);
        assert_eq!(after(&statement("Allow", json!(BOB))), PolicyWithoutUser::Unchanged);
        assert_eq!(after(&statement("Deny", json!(ANN))), PolicyWithoutUser::Unchanged);
        let both = json!([statement("Allow", json!([ANN, BOB]))]);
        assert_eq!(after(&both), narrowed(&statement("Allow", json!([BOB]))));
    }

    #[test]
    fn a_denial_that_has_spared_only_that_user_holds_for_everybody() {
        let others = json!({ "Effect": "Deny", "NotPrincipal": { "AWS": ANN } });
        assert_eq!(after(&others), narrowed(&json!({ "Effect": "Deny", "Principal": "*" })));
    }
}
