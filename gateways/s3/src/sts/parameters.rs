//! The parameters of a request to STS, from its query and its form.

use std::collections::BTreeMap;
use std::time::Duration;

use hyper::{StatusCode, Uri};
use onefold_authz::s3::Policy;
use s3s::{S3Error, S3Result};

use crate::access::query;
use crate::errors::custom;
use crate::temporary::SESSION_POLICY_BYTES_MAX;

const VERSION: &str = "2011-06-15";
/// AWS allows 12 hours; programs that were written for MinIO ask for more.
const DURATION_SECONDS_MAX: u64 = 7 * 24 * 3600;
/// AWS's bound.
const SESSION_NAME_BYTES_MAX: usize = 64;

/// The calls that are implemented.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Call {
    AssumeRole,
    AssumeRoleWithWebIdentity,
    GetCallerIdentity,
}

impl Call {
    const ALL: [Self; 3] =
        [Self::AssumeRole, Self::AssumeRoleWithWebIdentity, Self::GetCallerIdentity];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::AssumeRole => "AssumeRole",
            Self::AssumeRoleWithWebIdentity => "AssumeRoleWithWebIdentity",
            Self::GetCallerIdentity => "GetCallerIdentity",
        }
    }

    fn takes(self, parameter: &str) -> bool {
        match parameter {
            "Action" | "Version" => true,
            "RoleArn" | "RoleSessionName" | "Policy" | "DurationSeconds" => {
                self != Self::GetCallerIdentity
            }
            // It only meets a condition in a role's trust policy, and here nothing has one.
            "ExternalId" => self == Self::AssumeRole,
            "WebIdentityToken" => self == Self::AssumeRoleWithWebIdentity,
            _ => false,
        }
    }
}

/// A call, with only such parameters as it heeds.
pub(super) struct Parameters {
    pub(super) call: Call,
    values: BTreeMap<String, String>,
}

fn refusal(code: &'static str, why: String) -> S3Error {
    custom(code, StatusCode::BAD_REQUEST, why)
}

fn invalid(why: String) -> S3Error {
    refusal("ValidationError", why)
}

impl Parameters {
    pub(super) fn read(uri: &Uri, form: &[u8]) -> S3Result<Self> {
        let mut pairs = query::pairs(uri);
        pairs.retain(|(name, _)| !name.starts_with("X-Amz-"));
        pairs.extend(query::pairs_of(&String::from_utf8_lossy(form)));
        // Clients write an empty list, or an option that is not set, as an empty value. An empty policy must not
        // pass for none, which would narrow nothing.
        pairs.retain(|(name, value)| !value.is_empty() || name == "Policy");
        let mut values = BTreeMap::new();
        for (name, value) in pairs {
            if values.get(&name).is_some_and(|earlier| *earlier != value) {
                return Err(invalid(format!("the parameter {name:.64} has two values")));
            }
            values.insert(name, value);
        }

        let action = values.get("Action");
        let call =
            Call::ALL.into_iter().find(|call| action.is_some_and(|name| name == call.name()));
        let Some(call) = call else {
            let names = Call::ALL.map(Call::name).join(", ");
            return Err(refusal("InvalidAction", format!("the Action must be one of {names}")));
        };
        if values.get("Version").is_some_and(|version| version != VERSION) {
            return Err(refusal("InvalidAction", format!("the Version must be {VERSION}")));
        }
        if let Some(name) = values.keys().find(|name| !call.takes(name)) {
            let call = call.name();
            return Err(invalid(format!(
                "Onefold's {call} has no parameter {name:.64}; leave it out"
            )));
        }
        Ok(Self { call, values })
    }

    fn get(&self, name: &str) -> Option<&str> {
        self.values.get(name).map(String::as_str)
    }

    pub(super) fn web_identity(&self) -> S3Result<&str> {
        // Clients send the content of a file as it is, with its line end.
        let token = self.get("WebIdentityToken").map(str::trim);
        token.ok_or_else(|| invalid("the parameter WebIdentityToken is missing".to_owned()))
    }

    pub(super) fn role(&self) -> Option<&str> {
        self.get("RoleArn")?.rsplit('/').next()
    }

    pub(super) fn session_name(&self) -> S3Result<Option<&str>> {
        let name = self.get("RoleSessionName");
        if name.is_some_and(|name| name.len() > SESSION_NAME_BYTES_MAX) {
            return Err(invalid(format!(
                "RoleSessionName has at most {SESSION_NAME_BYTES_MAX} bytes"
            )));
        }
        Ok(name)
    }

    pub(super) fn policy(&self) -> S3Result<Option<&str>> {
        let Some(policy) = self.get("Policy") else { return Ok(None) };
        if policy.len() > SESSION_POLICY_BYTES_MAX {
            let why = format!("a session policy has at most {SESSION_POLICY_BYTES_MAX} bytes");
            return Err(refusal("PackedPolicyTooLarge", why));
        }
        Policy::of_session(policy)
            .map_err(|error| refusal("MalformedPolicyDocument", error.to_string()))?;
        Ok(Some(policy))
    }

    pub(super) fn duration(&self) -> S3Result<Option<Duration>> {
        match self.get("DurationSeconds").map(str::parse) {
            None => Ok(None),
            Some(Ok(seconds @ 1..=DURATION_SECONDS_MAX)) => Ok(Some(Duration::from_secs(seconds))),
            Some(_) => Err(invalid(format!("DurationSeconds must be 1 to {DURATION_SECONDS_MAX}"))),
        }
    }
}

#[cfg(test)]
mod tests {
    use onefold_fuzz::Target;

    use super::*;

    fn read_all(query: &'static str, form: &[u8]) -> S3Result<Option<Duration>> {
        let parameters = Parameters::read(&Uri::from_static(query), form)?;
        parameters.session_name()?;
        parameters.policy()?;
        parameters.duration()
    }

    #[test]
    fn a_parameter_is_heeded_or_refused() {
        let query = "/?Action=AssumeRole&Version=2011-06-15";
        let minute = read_all(query, b"DurationSeconds=60&Tags=&Action=AssumeRole").unwrap();
        assert_eq!(minute, Some(Duration::from_secs(60)));
        for (form, code) in [
            ("Action=GetCallerIdentity", "ValidationError"),
            ("PolicyArns.member.1.arn=ReadOnly", "ValidationError"),
            ("DurationSeconds=0", "ValidationError"),
            ("DurationSeconds=604801", "ValidationError"),
            ("Policy=", "MalformedPolicyDocument"),
            ("Policy=%7B%7D", "MalformedPolicyDocument"),
        ] {
            let error = read_all(query, form.as_bytes()).unwrap_err();
            assert_eq!(error.code().as_str(), code, "{form}");
        }
        let unknown = read_all("/", b"Action=GetSessionToken").unwrap_err();
        assert_eq!(unknown.code().as_str(), "InvalidAction");
    }

    #[test]
    fn fuzz_sts_parameters() {
        let seed = "Action=AssumeRole&Version=2011-06-15&RoleSessionName=a%20b&DurationSeconds=900";
        Target::new("sts-parameters", [seed]).run(|form| read_all("/", form));
    }
}
