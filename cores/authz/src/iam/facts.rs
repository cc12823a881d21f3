//! What conditions can ask about a request ("Condition keys for Amazon S3", "AWS global condition context
//! keys").

use alloc::borrow::{Cow, ToOwned};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::net::{IpAddr, Ipv4Addr};

use super::account::{Account, FIRST_ACCOUNT};

/// The properties of a request, besides its sender, that conditions can test.
#[derive(Clone, Debug)]
pub struct Attributes {
    /// `aws:SourceIp`.
    pub address: IpAddr,
    /// `aws:SecureTransport`.
    pub is_encrypted: bool,
    /// Seconds since 1970.
    pub now_s: u64,
    /// Those of the [headers that matter](Self::header_names) that the request has.
    pub headers: Vec<(&'static str, String)>,
    /// The request's parameters, decoded; for a listing at any port, its `prefix`.
    pub query: Vec<(String, String)>,
    /// `None` at ports that do not look at tags. There a condition on tags holds if it denies, and fails if it allows.
    pub tags: Option<super::Tags>,
    /// Asks what the most fortunate request could do: every condition holds if it allows, and fails if it denies.
    pub is_best_case: bool,
    /// `s3:signatureAge`: milliseconds since a presigned URL or a form was signed.
    pub signature_age_ms: Option<u64>,
    /// The lock that the request puts on its object.
    pub lock: RequestedLock,
    /// `onefold:Purpose`.
    pub purpose: Option<Purpose>,
}

/// What a request says of an object's retention and legal hold.
#[derive(Clone, Debug, Default)]
pub struct RequestedLock {
    /// `GOVERNANCE` or `COMPLIANCE`.
    pub mode: Option<String>,
    /// The end of the retention, in seconds since 1970.
    pub until_s: Option<u64>,
    /// `ON` or `OFF`.
    pub hold: Option<String>,
}

/// Why an action is asked for that is not the request's own. MinIO asks for neither, so a policy that keeps
/// MinIO's meaning allows the action for this purpose alone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// The tags, the ACL or the lock come with an upload.
    NewObject,
    /// `ListBucket` only decides whether a reader learns that the key is missing.
    MissingKey,
}

impl Purpose {
    /// Its value in conditions.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::NewObject => "NewObject",
            Self::MissingKey => "MissingKey",
        }
    }
}

impl Attributes {
    /// Those of a request without headers and parameters.
    pub const fn new(address: IpAddr, is_encrypted: bool, now_s: u64) -> Self {
        Self {
            address,
            is_encrypted,
            now_s,
            headers: Vec::new(),
            query: Vec::new(),
            tags: None,
            is_best_case: false,
            signature_age_ms: None,
            lock: RequestedLock { mode: None, until_s: None, hold: None },
            purpose: None,
        }
    }

    /// The headers that conditions can name, in lower case.
    pub fn header_names() -> impl Iterator<Item = &'static str> {
        let others = ["referer", "user-agent", "if-match", "if-none-match"];
        HEADERS.into_iter().map(|key| &key[3..]).chain(others)
    }
}

/// One request, as far as policies look at it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Facts<'a> {
    /// The account, and the access key or the user's name.
    pub(crate) requester: Option<(&'a Account, &'a str)>,
    /// The bucket's owner.
    pub(crate) owner: &'a Account,
    pub(crate) auth_type: Option<&'static str>,
    pub(crate) is_signature_v2: bool,
    pub(crate) attributes: &'a Attributes,
}

impl<'r> Facts<'r> {
    /// A request of which only the access key is known.
    pub(super) fn of_key(access_key: Option<&'r str>) -> Self {
        static LOCAL: Attributes = Attributes::new(IpAddr::V4(Ipv4Addr::LOCALHOST), false, 0);
        let requester = access_key.map(|key| (&FIRST_ACCOUNT, key));
        Self {
            requester,
            owner: &FIRST_ACCOUNT,
            auth_type: None,
            is_signature_v2: false,
            attributes: &LOCAL,
        }
    }

    /// Whose key it is, and which.
    pub(super) fn requester(&self) -> Option<(&Account, &str)> {
        self.requester
    }

    /// Whether the key is of the account that owns the bucket.
    pub(super) fn is_of_owner(&self) -> bool {
        self.requester.is_some_and(|(account, _)| account == self.owner)
    }

    /// A text with the values of its variables. `None`, which fits nothing, if it wants a name and there is none.
    pub(super) fn fill_in<'a>(&self, text: &'a str) -> Option<Cow<'a, str>> {
        self.expand(text, String::push)
    }

    /// The same for a pattern, in which those values stand for themselves alone.
    pub(super) fn fill_in_pattern<'a>(&self, pattern: &'a str) -> Option<Cow<'a, str>> {
        self.expand(pattern, |pattern, sign| pattern.extend([ESCAPE, sign]))
    }

    fn expand<'a>(
        &self,
        text: &'a str,
        push_literal: fn(&mut String, char),
    ) -> Option<Cow<'a, str>> {
        if !text.contains(['$', ESCAPE]) {
            return Some(Cow::Borrowed(text));
        }
        let mut expanded = String::new();
        let mut rest = text;
        while let Some(sign) = rest.chars().next() {
            if let Some(after) = rest.strip_prefix(USER_NAME) {
                // With a slash, one user's folder would lie within that of another.
                let name = self.requester()?.1.replace('%', "%25").replace('/', "%2F");
                for sign in name.chars() {
                    push_literal(&mut expanded, sign);
                }
                rest = after;
            } else if let Some((variable, sign)) =
                LITERALS.iter().find(|(variable, _)| rest.starts_with(variable))
            {
                push_literal(&mut expanded, *sign);
                rest = &rest[variable.len()..];
            } else {
                let push = if sign == ESCAPE { push_literal } else { String::push };
                push(&mut expanded, sign);
                rest = &rest[sign.len_utf8()..];
            }
        }
        Some(Cow::Owned(expanded))
    }

    /// The value of a condition key in lower case: outside `None` for a key that we do not know, inside
    /// for one that this request does not have.
    #[expect(clippy::option_option, reason = "the two are different answers")]
    pub(super) fn value(&self, key: &str) -> Option<Option<String>> {
        let (account, user) = self.requester().unzip();
        let lock = &self.attributes.lock;
        Some(match key {
            "aws:sourceip" => Some(self.attributes.address.to_canonical().to_string()),
            "aws:securetransport" => Some(self.attributes.is_encrypted.to_string()),
            "aws:viaawsservice" => Some("false".to_owned()),
            "aws:currenttime" | "aws:epochtime" => Some(self.attributes.now_s.to_string()),
            "aws:username" | "aws:userid" => user.map(str::to_owned),
            "aws:principalarn" => {
                let parts = account.zip(user);
                parts.map(|(account, user)| format!("{ACCOUNT_ARN}{}:user/{user}", account.name()))
            }
            "aws:principalaccount" => account.map(|account| account.name().to_owned()),
            "aws:principaltype" => Some(user.map_or("Anonymous", |_| "User").to_owned()),
            "aws:resourceaccount" | "s3:resourceaccount" => Some(self.owner.name().to_owned()),
            "aws:referer" => self.header("referer"),
            "aws:useragent" => self.header("user-agent"),
            // There is nothing here that has them.
            "aws:multifactorauthage"
            | "aws:multifactorauthpresent"
            | "aws:principalorgid"
            | "aws:sourcevpc"
            | "aws:sourcevpce"
            | "aws:vpcsourceip" => None,
            "s3:prefix" | "s3:delimiter" | "s3:max-keys" => self.query(&key[3..]),
            "s3:versionid" => self.query("versionId"),
            "s3:if-match" | "s3:if-none-match" => self.header(&key[3..]),
            "s3:authtype" => self.auth_type.map(str::to_owned),
            "s3:signatureversion" if self.is_signature_v2 => Some("AWS".to_owned()),
            "s3:signatureversion" => user.map(|_| "AWS4-HMAC-SHA256".to_owned()),
            "s3:signatureage" => self.attributes.signature_age_ms.map(|age| age.to_string()),
            "s3:object-lock-mode" => lock.mode.clone(),
            "s3:object-lock-legal-hold" => lock.hold.clone(),
            "s3:object-lock-retain-until-date" => lock.until_s.map(|until_s| until_s.to_string()),
            "s3:object-lock-remaining-retention-days" => lock.until_s.map(|until_s| {
                until_s.saturating_sub(self.attributes.now_s).div_ceil(DAY_SECONDS).to_string()
            }),
            "onefold:purpose" => self.attributes.purpose.map(|purpose| purpose.name().to_owned()),
            _ if HEADERS.contains(&key) => self.header(&key[3..]),
            _ => return None,
        })
    }

    fn header(&self, name: &str) -> Option<String> {
        self.attributes
            .headers
            .iter()
            .find(|(found, _)| *found == name)
            .map(|(_, value)| value.clone())
    }

    fn query(&self, name: &str) -> Option<String> {
        let mut pairs = self.attributes.query.iter();
        pairs.find(|(found, _)| found == name).map(|(_, value)| value.clone())
    }
}

/// The variable that stands for an access key.
pub(super) const USER_NAME: &str = "${aws:username}";
/// The variables that stand for signs which otherwise have a meaning.
pub(super) const LITERALS: [(&str, char); 3] = [("${*}", '*'), ("${?}", '?'), ("${$}", '$')];
/// In a pattern whose variables are filled in, the sign after this one stands for itself.
pub(super) const ESCAPE: char = '\0';
/// What the names of an account and of its access keys as principals begin with.
pub(super) const ACCOUNT_ARN: &str = "arn:aws:iam::";

const DAY_SECONDS: u64 = 24 * 60 * 60;

/// Condition keys that nodes up to 0.3.0 take for damage.
pub(super) const KEYS_OF_LEVEL_4: [&str; 6] = [
    "onefold:purpose",
    "s3:object-lock-legal-hold",
    "s3:object-lock-mode",
    "s3:object-lock-remaining-retention-days",
    "s3:object-lock-retain-until-date",
    "s3:signatureage",
];

/// Condition keys that are headers.
const HEADERS: [&str; 15] = [
    "s3:x-amz-acl",
    "s3:x-amz-content-sha256",
    "s3:x-amz-copy-source",
    "s3:x-amz-grant-full-control",
    "s3:x-amz-grant-read",
    "s3:x-amz-grant-read-acp",
    "s3:x-amz-grant-write",
    "s3:x-amz-grant-write-acp",
    "s3:x-amz-metadata-directive",
    "s3:x-amz-object-ownership",
    "s3:x-amz-server-side-encryption",
    "s3:x-amz-server-side-encryption-aws-kms-key-id",
    "s3:x-amz-server-side-encryption-customer-algorithm",
    "s3:x-amz-storage-class",
    "s3:x-amz-website-redirect-location",
];
