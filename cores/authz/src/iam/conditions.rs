//! Conditions of statements ("IAM JSON policy elements: Condition operators").

use alloc::borrow::ToOwned;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::cmp::Ordering;

use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::Action;
use super::facts::Facts;
use super::policy::{PolicyError, fits};
use super::tags::TagKey;
use crate::Network;

/// Condition keys that say who or where somebody is, so that a policy with one is not public.
const NARROWING: [&str; 6] = [
    "aws:principalaccount",
    "aws:principalarn",
    "aws:principalorgid",
    "aws:sourceip",
    "aws:userid",
    "aws:username",
];

/// One condition key with the values that it may have, or must not have.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Condition {
    /// In lower case.
    pub(super) key: String,
    /// What the key means, if it is one on tags.
    pub(super) tag: Option<TagKey>,
    pub(super) quantifier: Option<Quantifier>,
    test: Test,
    /// The operator has a "Not".
    is_negated: bool,
    /// It holds as well where the request does not have the key.
    if_exists: bool,
    /// Any of them is enough.
    values: Vec<Value>,
}

/// Of how many of a key's values in the request the test must hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Quantifier {
    All,
    Any,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Test {
    Same,
    SameIgnoringCase,
    Fits,
    Flag,
    Number(Order),
    Date(Order),
    Network,
    /// Whether the request lacks the key.
    Absent,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Order {
    Equal,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

#[derive(Clone, Debug, PartialEq)]
enum Value {
    Text(String),
    Number(f64),
    Network(Network),
}

impl Condition {
    /// Those of its values that are text.
    pub(super) fn texts(&self) -> impl Iterator<Item = &str> {
        self.values.iter().filter_map(|value| match value {
            Value::Text(text) => Some(text.as_str()),
            _ => None,
        })
    }

    /// One condition of a statement, of which the request must be known to have the key or not.
    pub(super) fn parse(operator: &str, key: &str, values: &[String]) -> Result<Self, PolicyError> {
        let (name, if_exists) = match operator.strip_suffix("IfExists") {
            Some(name) => (name, true),
            None => (operator, false),
        };
        let (quantifier, name) = match name.split_once(':') {
            Some(("ForAllValues", name)) => (Some(Quantifier::All), name),
            Some(("ForAnyValue", name)) => (Some(Quantifier::Any), name),
            _ => (None, name),
        };
        let is_negated = name.contains("Not");
        let test = Test::named(&name.replacen("Not", "", 1));
        let test = test.filter(|test| !(is_negated && matches!(test, Test::Absent)));
        let test = test.ok_or_else(|| {
            PolicyError(format!(
                "the policy has a condition operator {operator} that is not supported"
            ))
        })?;
        let (tag, key) = (TagKey::parse(key), key.to_ascii_lowercase());
        if tag.is_none() && Facts::of_key(None).value(&key).is_none() {
            let why = format!("the policy has a condition key {key} that is not supported");
            return Err(PolicyError(why));
        }
        let parsed = values.iter().map(|value| {
            let parsed = test.value(value);
            parsed.ok_or_else(|| {
                PolicyError(format!("the policy has {value:?} as a value of {operator}"))
            })
        });
        let values: Vec<Value> = parsed.collect::<Result<_, _>>()?;
        Ok(Self { key, tag, quantifier, test, is_negated, if_exists, values })
    }

    /// `None` if it depends on tags that are not known.
    pub(super) fn holds(&self, action: Action, facts: &Facts<'_>) -> Option<bool> {
        Some(match &self.tag {
            Some(tag) => self.holds_of(&tag.values(action, facts.attributes)?, facts),
            None => self.holds_of(facts.value(&self.key).flatten().as_slice(), facts),
        })
    }

    fn holds_of(&self, found: &[String], facts: &Facts<'_>) -> bool {
        if self.test == Test::Absent {
            return self.values.contains(&Value::Text(found.is_empty().to_string()));
        }
        let passes = |found: &String| {
            self.values.iter().any(|value| self.test.holds(found, value, facts)) != self.is_negated
        };
        match (self.quantifier, self.is_negated) {
            _ if found.is_empty() && self.if_exists => true,
            (Some(Quantifier::All), _) | (None, true) => found.iter().all(passes),
            (Some(Quantifier::Any), _) | (None, false) => found.iter().any(passes),
        }
    }

    pub(super) fn narrows_down(&self) -> bool {
        let holds_without = self.if_exists || self.quantifier == Some(Quantifier::All);
        !self.is_negated && !holds_without && NARROWING.contains(&self.key.as_str())
    }
}

impl Test {
    /// The test behind an operator without "Not".
    fn named(operator: &str) -> Option<Self> {
        let order = |name: &str| {
            Some(match name {
                "Equals" => Order::Equal,
                "LessThan" => Order::Less,
                "LessThanEquals" => Order::LessOrEqual,
                "GreaterThan" => Order::Greater,
                "GreaterThanEquals" => Order::GreaterOrEqual,
                _ => return None,
            })
        };
        match operator {
            "StringEquals" => Some(Self::Same),
            "StringEqualsIgnoreCase" => Some(Self::SameIgnoringCase),
            "Bool" => Some(Self::Flag),
            "StringLike" | "ArnLike" | "ArnEquals" => Some(Self::Fits),
            "IpAddress" => Some(Self::Network),
            "Null" => Some(Self::Absent),
            _ => match operator.split_at_checked(4) {
                Some(("Date", rest)) => order(rest).map(Self::Date),
                _ => order(operator.strip_prefix("Numeric")?).map(Self::Number),
            },
        }
    }

    fn value(self, text: &str) -> Option<Value> {
        match self {
            Self::Same | Self::SameIgnoringCase | Self::Fits => Some(Value::Text(text.to_owned())),
            Self::Flag | Self::Absent => {
                let lower = text.to_ascii_lowercase();
                ["true", "false"].contains(&lower.as_str()).then_some(Value::Text(lower))
            }
            Self::Number(_) => text.parse().ok().map(Value::Number),
            Self::Date(_) => date(text).map(Value::Number),
            Self::Network => Network::parse(text).map(Value::Network),
        }
    }

    fn holds(self, found: &str, value: &Value, facts: &Facts<'_>) -> bool {
        match (self, value) {
            (Self::Fits, Value::Text(pattern)) => {
                facts.fill_in_pattern(pattern).is_some_and(|pattern| fits(&pattern, found))
            }
            (_, Value::Text(text)) => facts.fill_in(text).is_some_and(|text| match self {
                Self::Same => found == text,
                _ => found.eq_ignore_ascii_case(&text),
            }),
            (Self::Number(order) | Self::Date(order), Value::Number(number)) => {
                let found = found.parse::<f64>().ok().and_then(|found| found.partial_cmp(number));
                found.is_some_and(|found| order.allows(found))
            }
            (Self::Network, Value::Network(network)) => {
                found.parse().is_ok_and(|found| network.contains(found))
            }
            _ => false,
        }
    }
}

impl Order {
    fn allows(self, found: Ordering) -> bool {
        match self {
            Self::Equal => found.is_eq(),
            Self::Less => found.is_lt(),
            Self::LessOrEqual => found.is_le(),
            Self::Greater => found.is_gt(),
            Self::GreaterOrEqual => found.is_ge(),
        }
    }
}

/// Seconds since the epoch, of a date or of such a number.
fn date(text: &str) -> Option<f64> {
    let parsed = OffsetDateTime::parse(text, &Rfc3339).ok();
    let seconds = parsed.and_then(|date| u64::try_from(date.unix_timestamp()).ok());
    seconds.map(|seconds| seconds as f64).or_else(|| text.parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::s3::Attributes;

    fn holds(operator: &str, key: &str, values: &[&str]) -> bool {
        let values: Vec<String> = values.iter().map(|&value| value.to_owned()).collect();
        let query = [("prefix", "in/2026"), ("max-keys", "100")];
        let query = query.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let attributes = Attributes::new([10, 1, 2, 3].into(), false, 1_700_000_000);
        let attributes = &Attributes { query: query.into(), ..attributes };
        let facts = Facts { attributes, ..Facts::of_key(Some("anna")) };
        Condition::parse(operator, key, &values)
            .unwrap()
            .holds(Action::LIST_BUCKET, &facts)
            .unwrap()
    }

    #[test]
    fn values_are_compared_as_their_operator_says() {
        for (operator, key, value) in [
            ("StringEquals", "s3:prefix", "in/2026"),
            ("StringNotEquals", "s3:prefix", "IN/2026"),
            ("StringEqualsIgnoreCase", "s3:prefix", "IN/2026"),
            ("StringLike", "S3:Prefix", "in/*"),
            ("NumericLessThanEquals", "s3:max-keys", "100"),
            ("NumericNotEquals", "s3:max-keys", "99"),
            ("DateGreaterThan", "aws:CurrentTime", "2023-01-01T00:00:00Z"),
            ("DateLessThan", "aws:EpochTime", "1700000001"),
            ("Bool", "aws:SecureTransport", "False"),
            ("IpAddress", "aws:SourceIp", "10.1.0.0/16"),
            ("IpAddress", "aws:SourceIp", "0.0.0.0/0"),
            ("NotIpAddress", "aws:SourceIp", "10.1.2.4"),
            ("NotIpAddress", "aws:SourceIp", "::/0"),
            ("ArnLike", "aws:PrincipalArn", "arn:aws:iam::onefold:user/an*"),
            ("Null", "s3:prefix", "false"),
            ("Null", "s3:delimiter", "true"),
        ] {
            assert!(holds(operator, key, &[value]), "{operator} {key} {value}");
        }
        assert!(!holds("IpAddress", "aws:SourceIp", &["10.2.0.0/16", "10.1.2.4/32"]));
        assert!(holds("IpAddress", "aws:SourceIp", &["10.2.0.0/16", "10.1.2.2/31"]));
        assert!(!holds("StringNotEquals", "s3:prefix", &["a", "in/2026"]));
    }

    #[test]
    fn what_a_request_lacks_fits_nothing() {
        assert!(!holds("StringLike", "s3:delimiter", &["*"]));
        assert!(holds("StringNotLike", "s3:delimiter", &["*"]));
        assert!(holds("StringLikeIfExists", "s3:delimiter", &["/"]));
    }

    #[test]
    fn tags_that_nobody_looked_at_allow_nothing_and_escape_no_denial() {
        use crate::iam::{Policy, Resource, Verdict};
        for (effect, verdict) in [("Allow", Verdict::Silent), ("Deny", Verdict::Denied)] {
            for operator in ["StringEquals", "StringNotEquals"] {
                let policy = Policy::of_key(&format!(
                    r#"{{"Statement":{{"Effect":"{effect}","Action":"s3:*","Resource":"*",
                    "Condition":{{"{operator}":{{"s3:ExistingObjectTag/a":"b"}}}}}}}}"#
                ));
                let (object, facts) =
                    (Resource { bucket: "b", key: Some("k") }, Facts::of_key(None));
                assert_eq!(policy.unwrap().judge(Action::GET_OBJECT, &object, &facts).0, verdict);
            }
        }
    }

    #[test]
    fn what_is_not_understood_is_refused() {
        for (operator, key, value) in [
            ("StringMatches", "s3:prefix", "a"),
            ("ForSomeValues:StringEquals", "s3:prefix", "a"),
            ("NotNull", "s3:prefix", "true"),
            ("StringEquals", "s3:ExistingObjectTag/", "b"),
            ("NumericEquals", "s3:max-keys", "many"),
            ("Bool", "aws:SecureTransport", "yes"),
            ("IpAddress", "aws:SourceIp", "10.0.0.0/33"),
            ("DateEquals", "aws:CurrentTime", "tomorrow"),
        ] {
            assert!(
                Condition::parse(operator, key, &[value.to_owned()]).is_err(),
                "{operator} {key}"
            );
        }
    }
}
