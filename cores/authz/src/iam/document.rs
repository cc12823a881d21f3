//! Policies as JSON ("IAM JSON policy elements reference").

use alloc::borrow::ToOwned;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use alloc::{format, vec};
use core::fmt;
use core::marker::PhantomData;

use serde::de::value::{MapAccessDeserializer, StrDeserializer};
use serde::de::{Error, IntoDeserializer as _, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};

use super::Action;
use super::conditions::Condition;
use super::facts::{ACCOUNT_ARN, LITERALS, USER_NAME};
use super::minio::{bucket_of_pattern, is_foreign};
use super::policy::{
    ARN, Leniency, Listed, POLICY_BYTES_MAX, Policy, PolicyError, Principal, Statement, fits,
    is_plain,
};

const VERSION: &str = "2012-10-17";
/// The version that means no version, in which there are no variables.
const OLD_VERSION: &str = "2008-10-17";

impl Policy {
    /// The policy of a bucket.
    ///
    /// # Errors
    /// [`PolicyError`] for what is malformed, about something else, or not understood.
    pub fn of_bucket(text: &str, bucket: &str) -> Result<Self, PolicyError> {
        Self::of_statements(statements(text)?, Some(bucket))
    }

    /// The policy of an access key.
    ///
    /// # Errors
    /// As for [`Policy::of_bucket`].
    pub fn of_key(text: &str) -> Result<Self, PolicyError> {
        Self::of_statements(statements(text)?, None)
    }

    /// The session policy of a temporary key. Table catalogs write one for all services of AWS that their client
    /// uses, so what it says of other services is left out.
    ///
    /// # Errors
    /// As for [`Policy::of_bucket`].
    pub fn of_session(text: &str) -> Result<Self, PolicyError> {
        let about_s3 = statements(text)?.into_iter().filter_map(RawStatement::about_s3);
        Self::of_statements(about_s3.collect(), None)
    }

    fn of_statements(raw: Vec<RawStatement>, bucket: Option<&str>) -> Result<Self, PolicyError> {
        let mut statements = Vec::new();
        for statement in raw {
            statements.extend(statement.read(bucket)?);
        }
        Ok(Self(statements))
    }
}

fn statements(text: &str) -> Result<Vec<RawStatement>, PolicyError> {
    if text.len() > POLICY_BYTES_MAX {
        return refuse(format!("a policy has at most {POLICY_BYTES_MAX} bytes"));
    }
    let document: Document = serde_json::from_str(text)
        .map_err(|error| PolicyError(format!("the policy is malformed: {error}")))?;
    match document.version.as_deref().unwrap_or(OLD_VERSION) {
        VERSION => {}
        OLD_VERSION if text.contains("${") => {
            return refuse(format!("a policy with variables has the version {VERSION}"));
        }
        OLD_VERSION => {}
        other => return refuse(format!("the policy has the version {other}; take {VERSION}")),
    }
    if document.statement.0.is_empty() {
        return refuse("the policy has no statement".to_owned());
    }
    Ok(document.statement.0)
}

fn refuse<T>(why: String) -> Result<T, PolicyError> {
    Err(PolicyError(why))
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
struct Document {
    version: Option<String>,
    #[serde(rename = "Id")]
    _id: Option<String>,
    statement: Many<RawStatement>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
struct RawStatement {
    #[serde(rename = "Sid")]
    _sid: Option<String>,
    effect: String,
    principal: Option<Principals>,
    not_principal: Option<Principals>,
    action: Option<Many<String>>,
    not_action: Option<Many<String>>,
    resource: Option<Many<String>>,
    not_resource: Option<Many<String>>,
    condition: Option<Pairs<Pairs<Many<Scalar>>>>,
}

impl RawStatement {
    /// What it says of S3, if anything. A denial for KMS or STS stays, and is then refused: those services exist here,
    /// and would not heed it.
    fn about_s3(mut self) -> Option<Self> {
        let heeded: &[&str] = if self.effect == "Deny" { &["s3", "kms", "sts"] } else { &["s3"] };
        let is_heeded =
            |service: &str| heeded.iter().any(|own| fits(&service.to_ascii_lowercase(), own));
        let is_own_action =
            |name: &String| name.split_once(':').is_none_or(|(service, _)| is_heeded(service));
        let is_own_resource = |name: &String| name.split(':').nth(2).is_none_or(is_heeded);
        let has_action = keep_own(&mut self.action, &mut self.not_action, is_own_action);
        let has_resource = keep_own(&mut self.resource, &mut self.not_resource, is_own_resource);
        (has_action && has_resource).then_some(self)
    }

    /// There is a second one if some of its actions mean the buckets of the objects that it names.
    fn read(mut self, bucket: Option<&str>) -> Result<Vec<Statement>, PolicyError> {
        let allows = match self.effect.as_str() {
            "Allow" => true,
            "Deny" => false,
            other => return refuse(format!("the effect {other:?} is neither Allow nor Deny")),
        };
        let (meant, excepted) = (self.principal, self.not_principal);
        let principals = if bucket.is_some() {
            let (meant, excepted) = (meant.map(|list| list.0), excepted.map(|list| list.0));
            Some(listed("Principal", meant, excepted, |name| principal(&name))?)
        } else if meant.is_none() && excepted.is_none() {
            None
        } else {
            return refuse(
                "the policy of a key speaks of that key and has no Principal".to_owned(),
            );
        };
        let mut leniency = Leniency::default();
        if let Some(Many(names)) = &mut self.action
            && bucket.is_none()
            && allows
        {
            leniency.idle_actions = names.extract_if(.., |name| is_foreign(name)).collect();
            if names.is_empty() && !leniency.idle_actions.is_empty() {
                let actions = Listed { items: Vec::new(), is_exception: false };
                let resources = actions.clone();
                let conditions = Vec::new();
                let idle =
                    Statement { allows, principals, actions, resources, conditions, leniency };
                return Ok(vec![idle]);
            }
        }
        let (meant, excepted) = (self.resource.map(|many| many.0), self.not_resource.map(|m| m.0));
        let resources = listed("Resource", meant, excepted, |name| resource(name, bucket))?;
        let (meant, excepted) = (self.action.map(|many| many.0), self.not_action.map(|m| m.0));
        let is_lenient = bucket.is_none() && meant.is_some();
        let buckets = resources.items.iter().filter_map(|name| bucket_of_pattern(name));
        let buckets = Listed { items: buckets.map(str::to_owned).collect(), is_exception: false };
        let mut on_buckets = Vec::new();
        let mut misfits = Vec::new();
        let actions = listed("Action", meant, excepted, |name| {
            let pattern = action(&name)?;
            if applies(&pattern, &resources) {
                return Ok(pattern);
            }
            if is_lenient && applies(&pattern, &buckets) {
                on_buckets.push(pattern.clone());
            } else {
                misfits.push(name);
            }
            Ok(pattern)
        })?;
        if let Some(name) = misfits.first()
            && !(is_lenient && allows && misfits.len() < actions.items.len())
        {
            return refuse(format!(
                "the action {name:?} does not apply to any resource in its statement"
            ));
        }
        leniency.idle_actions.extend(misfits);
        let mut conditions = Vec::new();
        for (operator, keys) in self.condition.into_iter().flat_map(|pairs| pairs.0) {
            for (key, values) in keys.0 {
                let values: Vec<String> = values.0.into_iter().map(Scalar::into_text).collect();
                values.iter().try_for_each(|value| check_variables(value))?;
                let condition = Condition::parse(&operator, &key, &values)?;
                if let Some(tag) = &condition.tag
                    && !Action::on_objects().any(|it| tag.applies_to(it) && actions.has_action(it))
                {
                    return refuse(format!(
                        "the condition key {key} applies to no action of its statement"
                    ));
                }
                conditions.push(condition);
            }
        }
        let statement = Statement { allows, principals, actions, resources, conditions, leniency };
        if on_buckets.is_empty() {
            return Ok(vec![statement]);
        }
        let widened = Statement {
            actions: Listed { items: on_buckets, is_exception: false },
            resources: buckets,
            leniency: Leniency { is_widened: true, ..Leniency::default() },
            ..statement.clone()
        };
        Ok(vec![statement, widened])
    }
}

/// Takes the names of other services out of `NAME` and `NotNAME`. Says whether the two can still mean anything.
fn keep_own(
    meant: &mut Option<Many<String>>,
    excepted: &mut Option<Many<String>>,
    is_own: impl Fn(&String) -> bool,
) -> bool {
    let is_emptied = |names: &mut Option<Many<String>>| {
        let Some(Many(names)) = names.as_mut().filter(|names| !names.0.is_empty()) else {
            return false;
        };
        names.retain(&is_own);
        names.is_empty()
    };
    if meant.is_none() && is_emptied(excepted) {
        *meant = Some(Many(vec!["*".to_owned()]));
        *excepted = None;
    }
    !is_emptied(meant)
}

/// What is in `NAME`, or in `NotNAME`.
fn listed<T>(
    name: &str,
    meant: Option<Vec<String>>,
    excepted: Option<Vec<String>>,
    read: impl FnMut(String) -> Result<T, PolicyError>,
) -> Result<Listed<T>, PolicyError> {
    let (items, is_exception) = match (meant, excepted) {
        (Some(items), None) => (items, false),
        (None, Some(items)) => (items, true),
        _ => return refuse(format!("a statement has either {name} or Not{name}")),
    };
    if items.is_empty() {
        return refuse(format!("a statement has an empty {name}"));
    }
    Ok(Listed { items: items.into_iter().map(read).collect::<Result<_, _>>()?, is_exception })
}

/// `"*"`, an account by its name, number or canonical id, or one of its access keys.
fn principal(name: &str) -> Result<Principal, PolicyError> {
    if name == "*" {
        return Ok(Principal::Everybody);
    }
    let (account, who) = match name.strip_prefix(ACCOUNT_ARN) {
        Some(rest) => rest.split_once(':').unwrap_or((rest, "")),
        None => (name, "root"),
    };
    // Who writes a star means several users, which AWS refuses too.
    let access_key = who.strip_prefix("user/").filter(|key| !key.is_empty() && !key.contains('*'));
    match access_key {
        _ if !is_plain(account) => {}
        Some(key) => {
            return Ok(Principal::Key { account: account.to_owned(), access_key: key.to_owned() });
        }
        None if who == "root" => return Ok(Principal::Account(account.to_owned())),
        None => {}
    }
    refuse(format!(
        "invalid principal {name:?}: it is \"*\", {ACCOUNT_ARN}ACCOUNT:root or \
         {ACCOUNT_ARN}ACCOUNT:user/ACCESS-KEY"
    ))
}

fn resource(name: String, bucket: Option<&str>) -> Result<String, PolicyError> {
    check_variables(&name)?;
    let inside = name.strip_prefix(ARN);
    let is_ours = match bucket {
        None => inside.is_some(),
        Some(bucket) => inside
            .and_then(|inside| inside.strip_prefix(bucket))
            .is_some_and(|rest| rest.is_empty() || rest.starts_with(['/', '*'])),
    };
    if name == "*" || is_ours {
        return Ok(name);
    }
    let expected = bucket.unwrap_or("BUCKET");
    refuse(format!("invalid resource {name:?}: it is {ARN}{expected} or {ARN}{expected}/KEY"))
}

/// The pattern of an action in lower case, without its `s3:`.
fn action(name: &str) -> Result<String, PolicyError> {
    let lower = name.to_ascii_lowercase();
    let pattern = if lower == "*" { Some("*") } else { lower.strip_prefix("s3:") };
    let pattern = pattern.unwrap_or_default();
    if kinds(pattern) == (false, false) {
        return refuse(format!("invalid action {name:?}"));
    }
    Ok(pattern.to_owned())
}

/// Whether the pattern fits an action on buckets, and one on objects.
fn kinds(pattern: &str) -> (bool, bool) {
    Action::kinds(|name| fits(pattern, &name.to_ascii_lowercase()))
}

/// Whether an action can be taken on one of the resources. A statement that could never speak of anything is a
/// mistake.
fn applies(pattern: &str, resources: &Listed<String>) -> bool {
    let (on_buckets, on_objects) = kinds(pattern);
    let names_bucket = |name: &String| !name.contains('/');
    let names_object = |name: &String| name.contains(['/', '*']);
    resources.is_exception
        || on_buckets && resources.items.iter().any(names_bucket)
        || on_objects && resources.items.iter().any(names_object)
}

fn check_variables(text: &str) -> Result<(), PolicyError> {
    let known = LITERALS.iter().map(|(variable, _)| *variable).chain([USER_NAME]);
    let is_known = |start: usize| known.clone().any(|variable| text[start..].starts_with(variable));
    if !text.match_indices("${").all(|(start, _)| is_known(start)) {
        return refuse(format!(
            "{text:?} has another variable than {USER_NAME}, ${{*}}, ${{?}} and ${{$}}"
        ));
    }
    Ok(())
}

/// `"*"`, or names by kind.
#[derive(Deserialize)]
#[serde(try_from = "PrincipalsForm")]
struct Principals(Vec<String>);

#[derive(Deserialize)]
#[serde(untagged)]
enum PrincipalsForm {
    All(String),
    Kinds(Pairs<Many<String>>),
}

impl TryFrom<PrincipalsForm> for Principals {
    type Error = String;

    fn try_from(form: PrincipalsForm) -> Result<Self, String> {
        let kinds = match form {
            PrincipalsForm::All(name) if name == "*" => return Ok(Self(vec![name])),
            PrincipalsForm::All(name) => return Err(format!("invalid principal {name:?}")),
            PrincipalsForm::Kinds(kinds) => kinds.0,
        };
        let mut names = Vec::new();
        for (kind, some) in kinds {
            if kind != "AWS" && kind != "CanonicalUser" {
                return Err(format!("there are no principals of the kind {kind:?} here"));
            }
            names.extend(some.0);
        }
        Ok(Self(names))
    }
}

/// A value of a condition.
#[derive(Deserialize)]
#[serde(untagged)]
enum Scalar {
    Text(String),
    Flag(bool),
    Number(serde_json::Number),
}

impl Scalar {
    fn into_text(self) -> String {
        match self {
            Self::Text(text) => text,
            Self::Flag(flag) => flag.to_string(),
            Self::Number(number) => number.to_string(),
        }
    }
}

/// The members of an object in their order. None is lost when a name comes twice.
struct Pairs<T>(Vec<(String, T)>);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Pairs<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Members<T>(PhantomData<T>);
        impl<'de, T: Deserialize<'de>> Visitor<'de> for Members<T> {
            type Value = Pairs<T>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an object")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Pairs<T>, A::Error> {
                let mut pairs = Vec::new();
                while let Some(pair) = map.next_entry()? {
                    pairs.push(pair);
                }
                Ok(Pairs(pairs))
            }
        }
        deserializer.deserialize_map(Members(PhantomData))
    }
}

/// One value or a list of them.
struct Many<T>(Vec<T>);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Many<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Items<T>(PhantomData<T>);
        impl<'de, T: Deserialize<'de>> Visitor<'de> for Items<T> {
            type Value = Many<T>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a value or a list of values")
            }

            fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Many<T>, A::Error> {
                let mut items = Vec::new();
                while let Some(item) = list.next_element()? {
                    items.push(item);
                }
                Ok(Many(items))
            }

            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Many<T>, A::Error> {
                T::deserialize(MapAccessDeserializer::new(map)).map(|item| Many(vec![item]))
            }

            fn visit_str<E: Error>(self, text: &str) -> Result<Many<T>, E> {
                T::deserialize(StrDeserializer::new(text)).map(|item| Many(vec![item]))
            }

            fn visit_bool<E: Error>(self, flag: bool) -> Result<Many<T>, E> {
                T::deserialize(flag.into_deserializer()).map(|item| Many(vec![item]))
            }

            fn visit_u64<E: Error>(self, number: u64) -> Result<Many<T>, E> {
                T::deserialize(number.into_deserializer()).map(|item| Many(vec![item]))
            }
        }
        deserializer.deserialize_any(Items(PhantomData))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_policy_says_in_vain_is_refused() {
        let good = r#"{"Version":"2012-10-17","Statement":{"Sid":"a","Effect":"Deny","Principal":"*",
            "Action":"s3:GetObject","Resource":"arn:aws:s3:::b/*",
            "Condition":{"Bool":{"aws:SecureTransport":false},"NumericLessThan":{"s3:max-keys":[1,"2"]}}}}"#;
        assert_eq!(Policy::of_bucket(good, "b").map(|policy| policy.0[0].conditions.len()), Ok(2));
        for (from, to) in [
            ("2012-10-17", "2026-01-01"),
            ("Sid", "Side"),
            ("Deny", "Refuse"),
            ("\"Principal\":\"*\",", ""),
            ("\"Principal\":\"*\"", "\"Principal\":{\"Service\":\"logging.amazonaws.com\"}"),
            ("\"Principal\":\"*\"", "\"Principal\":{\"AWS\":\"arn:aws:iam::onefold:role/a\"}"),
            ("s3:GetObject", "s3:GetObjekt"),
            ("s3:GetObject", "ec2:RunInstances"),
            ("s3:GetObject", "s3:ListBucket"),
            (":::b/*", ":::b"),
            (":::b/*", ":::bb/*"),
            (":::b/*", ":::b/${aws:userid}/*"),
            ("Bool", "Boole"),
            ("\"Resource\"", "\"NotResource\":\"*\",\"Resource\""),
        ] {
            let bad = good.replace(from, to);
            assert!(bad != good && Policy::of_bucket(&bad, "b").is_err(), "{from} {to}");
        }
    }

    #[test]
    fn a_key_may_be_allowed_what_has_no_effect_here_but_not_be_denied_it() {
        let of_key = |effect: &str, rest: &str| {
            Policy::of_key(&format!(r#"{{"Statement":{{"Effect":"{effect}",{rest}}}}}"#))
        };
        for (rest, idle) in [
            (r#""Action":"admin:*""#, "admin:*"),
            (r#""Action":["s3:HeadBucket","s3:GetObject"],"Resource":"*""#, "s3:HeadBucket"),
            (
                r#""Action":["s3:ListBucket","s3:PutObject"],"Resource":"arn:aws:s3:::b""#,
                "s3:PutObject",
            ),
        ] {
            let policy = of_key("Allow", rest).unwrap();
            assert_eq!(Vec::from_iter(policy.idle_actions()), [idle]);
            assert!(policy.needs_level_4() && of_key("Deny", rest).is_err(), "{rest}");
        }
        assert!(of_key("Allow", r#""Action":"s3:GetObjekt","Resource":"*""#).is_err());
        assert!(of_key("Allow", r#""Action":"s3:GetObject","Resource":"arn:aws:s3:::b""#).is_err());
    }

    #[test]
    fn only_an_action_that_is_for_buckets_alone_takes_their_objects_for_them() {
        use crate::iam::{Facts, Resource, Verdict};
        let text = r#"{"Statement":{"Effect":"Allow","Action":["s3:ListBucket","s3:Get*"],
            "Resource":["arn:aws:s3:::b/*","arn:aws:s3:::c/folder/*"]}}"#;
        let policy = Policy::of_key(text).unwrap();
        let allows = |action, bucket| {
            let action = Action::named(action).unwrap();
            let judged =
                policy.judge(action, &Resource { bucket, key: None }, &Facts::of_key(None));
            judged.0 == Verdict::Allowed
        };
        assert!(allows("ListBucket", "b") && policy.needs_level_4());
        assert!(!allows("ListBucket", "c") && !allows("GetBucketPolicy", "b"));
    }

    #[test]
    fn the_policy_of_a_key_names_no_principal() {
        let text = r#"{"Statement":[{"Effect":"Allow","Action":["s3:List*"],"Resource":["*"]}]}"#;
        assert!(Policy::of_key(text).is_ok() && Policy::of_bucket(text, "b").is_err());
        let with_principal = text.replace("\"Action\"", "\"Principal\":\"*\",\"Action\"");
        assert!(Policy::of_key(&with_principal).is_err());
    }

    #[test]
    fn a_session_policy_may_speak_of_other_services() {
        let text = |statements: &str| format!(r#"{{"Statement":[{statements}]}}"#);
        let own = r#"{"Effect":"Allow","Action":"s3:GetObject","Resource":"arn:aws:s3:::b/*"}"#;
        for statements in [
            format!(
                r#"{own},{{"Effect":"Allow","Action":"kms:Decrypt","Resource":"arn:aws:kms:r:1:key/*",
                "Condition":{{"StringLike":{{"kms:ViaService":"s3.*"}}}}}}"#
            ),
            format!(r#"{own},{{"Effect":"Deny","Action":"glue:*","Resource":"*"}}"#),
            r#"{"Effect":"Allow","Action":["s3:GetObject","glue:GetTable"],
                "Resource":["arn:aws:s3:::b/*","arn:aws:glue:r:1:catalog"]}"#
                .to_owned(),
        ] {
            assert_eq!(
                Policy::of_session(&text(&statements)),
                Policy::of_key(&text(own)),
                "{statements}"
            );
        }
        let all_but = text(r#"{"Effect":"Deny","NotAction":"glue:*","Resource":"*"}"#);
        let all = text(r#"{"Effect":"Deny","Action":"*","Resource":"*"}"#);
        assert_eq!(Policy::of_session(&all_but), Policy::of_key(&all));
        assert!(Policy::of_session(&all.replace(r#""*","R"#, r#""kms:Decrypt","R"#)).is_err());
    }
}
