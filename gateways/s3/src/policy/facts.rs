//! What conditions can ask about a request ("Condition keys for Amazon S3", "AWS global condition context
//! keys").

use std::borrow::Cow;
use std::net::{IpAddr, Ipv4Addr};

use hyper::HeaderMap;
use onefold_types::Timestamp;

use super::seconds;
use crate::access::Requester;
use crate::acl::Account;
use crate::credentials::Peer;

/// One request, as far as policies look at it.
#[derive(Clone, Debug)]
pub(crate) struct Facts {
    /// The access key, and whose it is.
    requester: Option<(Account, String)>,
    /// Whose the bucket is.
    owner: Account,
    auth_type: Option<&'static str>,
    peer: Peer,
    now: Timestamp,
    headers: HeaderMap,
    /// Decoded.
    query: Vec<(String, String)>,
}

impl Facts {
    pub(crate) fn new(
        requester: &Requester,
        owner: Account,
        peer: Peer,
        now: Timestamp,
        headers: &HeaderMap,
        query: Vec<(String, String)>,
    ) -> Self {
        let Requester { access_key, account, auth_type, .. } = requester.clone();
        let requester = access_key.map(|key| (account.unwrap_or_default(), key));
        let headers = headers.clone();
        Self { requester, owner, auth_type, peer, now, headers, query }
    }

    /// Somebody of whom nothing else is known.
    pub(super) fn of_key(access_key: Option<&str>) -> Self {
        let access_key = access_key.map(str::to_owned);
        let requester = Requester { access_key, ..Requester::default() };
        let (owner, peer) = (Account::default(), Peer::plain(IpAddr::V4(Ipv4Addr::LOCALHOST)));
        Self::new(&requester, owner, peer, Timestamp(0), &HeaderMap::new(), Vec::new())
    }

    /// Whose key it is, and which.
    pub(super) fn requester(&self) -> Option<(&Account, &str)> {
        self.requester.as_ref().map(|(account, key)| (account, key.as_str()))
    }

    /// Whether the key is of the account that owns the bucket.
    pub(super) fn is_of_owner(&self) -> bool {
        self.requester.as_ref().is_some_and(|(account, _)| *account == self.owner)
    }

    /// A pattern with the access key where it wants it. `None`, which fits nothing, without a key.
    pub(super) fn fill_in<'a>(&self, pattern: &'a str) -> Option<Cow<'a, str>> {
        if !pattern.contains(USER_NAME) {
            return Some(Cow::Borrowed(pattern));
        }
        self.requester().map(|(_, key)| Cow::Owned(pattern.replace(USER_NAME, key)))
    }

    /// The value of a condition key in lower case: outside `None` for a key that we do not know, inside
    /// for one that this request does not have.
    #[expect(clippy::option_option, reason = "the two are different answers")]
    pub(super) fn value(&self, key: &str) -> Option<Option<String>> {
        let (account, user) = self.requester().unzip();
        Some(match key {
            "aws:sourceip" => Some(self.peer.address.to_canonical().to_string()),
            "aws:securetransport" => Some(self.peer.is_encrypted.to_string()),
            "aws:viaawsservice" => Some("false".to_owned()),
            "aws:currenttime" | "aws:epochtime" => Some(seconds(self.now).to_string()),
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
            "s3:signatureversion" => user.map(|_| "AWS4-HMAC-SHA256".to_owned()),
            _ if HEADERS.contains(&key) => self.header(&key[3..]),
            _ => return None,
        })
    }

    fn header(&self, name: &str) -> Option<String> {
        self.headers.get(name)?.to_str().ok().map(str::to_owned)
    }

    fn query(&self, name: &str) -> Option<String> {
        let mut pairs = self.query.iter();
        pairs.find(|(found, _)| found == name).map(|(_, value)| value.clone())
    }
}

/// The variable that stands for an access key.
pub(super) const USER_NAME: &str = "${aws:username}";
/// What the names of an account and of its access keys as principals begin with.
pub(super) const ACCOUNT_ARN: &str = "arn:aws:iam::";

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
