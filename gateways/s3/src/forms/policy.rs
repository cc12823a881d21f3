//! The policy of a form: who signed it, and what it allows ("POST policy", S3 API reference).

use std::ops::RangeInclusive;
use std::time::SystemTime;

use hmac::{Hmac, KeyInit as _, Mac as _};
use s3s::auth::S3Auth as _;
use s3s::dto::Timestamp;
use s3s::post_policy::{PostPolicy, PostPolicyCondition};
use s3s::{S3Error, S3Result, s3_error};
use sha2::Sha256;

use super::fields::Fields;
use crate::access::{Requester, signed_at_s};
use crate::credentials::ConnectionAuth;

/// Fields that a policy need not mention, besides those that begin with `x-ignore-`.
const EXEMPT: [&str; 5] = ["awsaccesskeyid", "file", "policy", "signature", "x-amz-signature"];

/// Who signed a form's policy (Signature Version 4, where the policy itself is what is signed).
///
/// # Errors
/// `SignatureDoesNotMatch`; `InvalidArgument` without a field that is needed; those of the look-up.
pub(super) async fn verify(fields: &Fields, auth: &ConnectionAuth) -> S3Result<Requester> {
    if fields.require("x-amz-algorithm")? != "AWS4-HMAC-SHA256" {
        return Err(s3_error!(InvalidArgument, "x-amz-algorithm must be AWS4-HMAC-SHA256"));
    }
    let scope: Vec<&str> = fields.require("x-amz-credential")?.split('/').collect();
    let [access_key, date, region, service, "aws4_request"] = scope[..] else {
        return Err(s3_error!(
            InvalidArgument,
            "x-amz-credential must be of the form KEY/DATE/REGION/s3/aws4_request"
        ));
    };
    if service != "s3" || !fields.require("x-amz-date")?.starts_with(date) {
        return Err(s3_error!(
            InvalidArgument,
            "x-amz-credential is not for s3, or of another day"
        ));
    }
    let secret = auth.get_secret_key(access_key).await?;
    let secret = format!("AWS4{}", secret.expose());
    let steps = [date, region, service, "aws4_request", fields.require("policy")?];
    let mut mac = keyed(secret.as_bytes());
    for (at, step) in steps.into_iter().enumerate() {
        if at > 0 {
            mac = keyed(&mac.finalize().into_bytes());
        }
        mac.update(step.as_bytes());
    }
    let signature = fields.require("x-amz-signature")?;
    let signature = onefold_files::etag::from_hexadecimal::<32>(signature);
    if signature.is_none_or(|signature| mac.verify_slice(&signature).is_err()) {
        return Err(s3_error!(SignatureDoesNotMatch));
    }
    let signed_at_s = Some(signed_at_s(fields.require("x-amz-date")?));
    Ok(Requester { signed_at_s, ..auth.requester(access_key, "POST")? })
}

fn keyed(key: &[u8]) -> Hmac<Sha256> {
    Hmac::new_from_slice(key).expect("HMAC takes keys of any length")
}

/// What a form may contain.
pub(super) struct Policy(PostPolicy);

fn invalid(why: impl std::fmt::Display) -> S3Error {
    s3_error!(InvalidPolicyDocument, "invalid policy: {why}")
}

impl Policy {
    /// # Errors
    /// `InvalidPolicyDocument`.
    pub(super) fn parse(encoded: &str) -> S3Result<Self> {
        let policy = PostPolicy::from_base64(encoded).map_err(invalid)?;
        if policy.conditions.is_empty() {
            return Err(invalid("it has no conditions"));
        }
        Ok(Self(policy))
    }

    /// A signature covers only the policy. Without this, its holder could write to every bucket that the signer may.
    ///
    /// # Errors
    /// `AccessDenied`.
    pub(super) fn require_bucket(&self) -> S3Result<()> {
        let names_bucket = |condition: &PostPolicyCondition| match condition {
            PostPolicyCondition::Eq { field, .. }
            | PostPolicyCondition::StartsWith { field, .. } => field == "bucket",
            PostPolicyCondition::ContentLengthRange { .. } => false,
        };
        if !self.0.conditions.iter().any(names_bucket) {
            return Err(denied("it has no condition on the bucket, and would be valid for any"));
        }
        Ok(())
    }

    /// Judges the fields, and answers which sizes the file may have.
    ///
    /// # Errors
    /// `AccessDenied` for an expired policy, a condition that does not hold, and a field without one.
    pub(super) fn judge(&self, fields: &Fields, bucket: &str) -> S3Result<RangeInclusive<u64>> {
        if self.0.expiration <= Timestamp::from(SystemTime::now()) {
            return Err(denied("policy expired"));
        }
        let mut sizes = 0..=u64::MAX;
        let mut named = vec!["bucket"];
        for condition in &self.0.conditions {
            let (field, holds) = match condition {
                PostPolicyCondition::ContentLengthRange { min, max } => {
                    sizes = *min.max(sizes.start())..=*max.min(sizes.end());
                    continue;
                }
                PostPolicyCondition::Eq { field, value } => {
                    (field, value_of(fields, bucket, field) == Some(value))
                }
                PostPolicyCondition::StartsWith { field, prefix } => {
                    let value = value_of(fields, bucket, field).unwrap_or_default();
                    // Of a list of types, each must fit.
                    let is_list = field == "content-type";
                    let mut parts = value.split(|sign| is_list && sign == ',');
                    (field, parts.all(|part| part.trim_start().starts_with(prefix.as_str())))
                }
            };
            if !holds {
                return Err(denied(&format!("the condition on the field {field} does not hold")));
            }
            named.push(field);
        }
        let needs_none = |name: &str| EXEMPT.contains(&name) || name.starts_with("x-ignore-");
        match fields.iter().find(|(name, _)| !needs_none(name) && !named.contains(name)) {
            Some((name, _)) => Err(denied(&format!("extra input field {name}"))),
            None => Ok(sizes),
        }
    }
}

/// The address says which bucket it is; a field may repeat it.
fn value_of<'a>(fields: &'a Fields, bucket: &'a str, field: &str) -> Option<&'a str> {
    match field {
        "bucket" => Some(bucket).filter(|bucket| fields.get(field).is_none_or(|f| f == *bucket)),
        _ => fields.get(field),
    }
}

fn denied(why: &str) -> S3Error {
    s3_error!(AccessDenied, "invalid according to policy: {why}")
}

#[cfg(test)]
mod tests {
    use base64::Engine as _;
    use base64::engine::general_purpose::STANDARD;

    use super::*;

    fn judge(conditions: &str, fields: Fields) -> S3Result<RangeInclusive<u64>> {
        let text =
            format!(r#"{{"expiration":"2100-01-01T00:00:00Z","conditions":[{conditions}]}}"#);
        Policy(PostPolicy::from_json(&text).unwrap()).judge(&fields, "shelf")
    }

    #[test]
    fn every_field_needs_a_condition_that_holds() {
        let key = r#"["starts-with","$key","in/"]"#;
        assert_eq!(
            judge(key, [("key", "in/a"), ("x-ignore-b", "c")].into()).unwrap(),
            0..=u64::MAX
        );
        assert!(judge(key, [("key", "out/a")].into()).is_err());
        assert!(judge(key, [("key", "in/a"), ("acl", "private")].into()).is_err());
        assert!(judge(&format!(r#"{key},{{"acl":"private"}}"#), [("key", "in/a")].into()).is_err());
    }

    #[test]
    fn the_bucket_is_that_of_the_address() {
        assert!(judge(r#"{"bucket":"shelf"}"#, [].into()).is_ok());
        assert!(judge(r#"{"bucket":"other"}"#, [("bucket", "other")].into()).is_err());
        assert!(judge(r#"{"bucket":"shelf"}"#, [("bucket", "other")].into()).is_err());
    }

    #[test]
    fn sizes_and_lists_of_types_are_bounded() {
        let sizes = r#"["content-length-range",5,10],["content-length-range",0,7]"#;
        assert_eq!(judge(sizes, [].into()).unwrap(), 5..=7);
        let images = r#"["starts-with","$Content-Type","image/"]"#;
        assert!(judge(images, [("content-type", "image/png, image/gif")].into()).is_ok());
        assert!(judge(images, [("content-type", "image/png,text/html")].into()).is_err());
    }

    #[test]
    fn a_policy_is_whole_and_names_its_bucket() {
        let code = |rest: &str| {
            let text = format!(r#"{{"expiration":"2100-01-01T00:00:00Z"{rest}}}"#);
            Policy::parse(&STANDARD.encode(text))
                .and_then(|policy| policy.require_bucket())
                .err()
                .map(|error| error.code().as_str().to_owned())
        };
        assert_eq!(code(r#","conditions":[{"bucket":"shelf"}]"#), None);
        assert_eq!(code(r#","conditions":[{"key":"a"}]"#).as_deref(), Some("AccessDenied"));
        assert_eq!(code(r#","conditions":[{"bucket":"shelf"}],"comment":"x""#), None);
        for rest in [
            "",
            r#","conditions":[]"#,
            r#","CONDITIONS":[{"bucket":"shelf"}]"#,
            r#","conditions":[{"bucket":"shelf"},["content-length-range",-1,0]]"#,
        ] {
            assert_eq!(code(rest).as_deref(), Some("InvalidPolicyDocument"), "{rest}");
        }
    }

    #[test]
    fn an_expired_policy_allows_nothing() {
        let text = r#"{"expiration":"2020-01-01T00:00:00Z","conditions":[]}"#;
        assert!(Policy(PostPolicy::from_json(text).unwrap()).judge(&[].into(), "shelf").is_err());
    }
}
