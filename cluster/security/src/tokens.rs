//! Letting one node or login in.
//!
//! A token is a key of the system keyspace, named by the digest of its secret and ended by a lease, so
//! that no wall clock matters. Its first claim is written beside it, in a transaction.

use std::sync::Arc;
use std::time::Duration;

use onefold_admin::{Claim, Claimant, InviteNode, Redeem, TOKEN_LIFETIME_MAX};
use onefold_kv::{
    Compare, KeyValue, Kv, LeaseGrantRequest, Operation, PutRequest, RangeRequest, TxnRequest,
};
use onefold_tls::Token;
use onefold_transport::{RemoteCode, RemoteError, Router};
use serde::{Deserialize, Serialize};

use super::directory::UserRecord;
use super::users;
use super::{json, unavailable};
use crate::AccessControl;

const PREFIX: &str = "security/tokens/";
/// Nodes that a token names.
const ADDRESSES_MAX: usize = 3;
const LOGIN_LIFETIME: Duration = Duration::from_secs(365 * 24 * 3600);

/// Whom a token is for.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Invited {
    Node,
    User(UserRecord),
}

pub(super) fn register(node: &Arc<AccessControl>, router: &mut Router) {
    router.answer(InviteNode, node, async |node, lifetime| {
        make(&node, Invited::Node, lifetime).await
    });
    router.answer(Redeem, node, async |node, claim| redeem(&node, claim).await);
}

pub(super) async fn make(
    node: &AccessControl,
    invited: Invited,
    lifetime: Duration,
) -> Result<String, RemoteError> {
    let others =
        node.peers.addresses().into_iter().filter(|(id, _)| *id != node.id).map(|(_, at)| at);
    let addresses = [node.advertise.clone()].into_iter().chain(others).take(ADDRESSES_MAX);
    let token = Token::generate(node.security.authority()?, addresses.collect());
    let ttl_seconds = lifetime.min(TOKEN_LIFETIME_MAX).as_secs().cast_signed();
    let lease = LeaseGrantRequest { id: Default::default(), ttl_seconds };
    let lease = node.system.lease_grant(lease).await.map_err(unavailable)?.id;
    let put = PutRequest { lease, ..PutRequest::new(key(&token.secret), json(&invited)) };
    node.system.put(put).await.map_err(unavailable)?;
    Ok(token.reveal())
}

async fn redeem(node: &AccessControl, claim: Claim) -> Result<String, RemoteError> {
    let denied = |text: &str| RemoteError::new(RemoteCode::Denied, text);
    let gone = || denied("the token has expired, or was withdrawn; ask for a new one");
    let (authority, key) = (node.security.authority()?, key(&claim.secret));
    let token = get(node, key.clone()).await?.ok_or_else(gone)?;
    let granted = match (serde_json::from_slice(&token.value).map_err(|_| gone())?, &claim.claimant)
    {
        (Invited::Node, Claimant::Node(_)) => authority.secret_pem(),
        (Invited::User(record), Claimant::User(public_key)) => {
            users::current(node).await?.find(&record.user.name, record.number).ok_or_else(gone)?;
            let signed = authority.sign(public_key, &record.subject(), &[], LOGIN_LIFETIME);
            signed.map_err(|error| denied(&error.to_string()))?
        }
        (Invited::Node, _) => {
            return Err(denied("the token is for a node; get one from `onefold user add`"));
        }
        (Invited::User(_), _) => {
            return Err(denied("the token is for a login; get one from `onefold node invite`"));
        }
    };
    let claimant = json(&claim.claimant);
    let claim =
        PutRequest { lease: token.lease, ..PutRequest::new(key + "/claim", claimant.clone()) };
    if put_first(node, claim).await?.ok_or_else(gone)?.value != claimant {
        return Err(denied("the token was used already, and is good only once; ask for a new one"));
    }
    Ok(granted)
}

fn key(secret: &[u8; 16]) -> String {
    format!("{PREFIX}{}", Token::digest(secret))
}

pub(super) async fn get(
    node: &AccessControl,
    key: impl Into<bytes::Bytes>,
) -> Result<Option<KeyValue>, RemoteError> {
    Ok(node.system.range(RangeRequest::key(key)).await.map_err(unavailable)?.kvs.pop())
}

/// Writes a key unless it exists, and says what is there afterwards.
pub(super) async fn put_first(
    node: &AccessControl,
    put: PutRequest,
) -> Result<Option<KeyValue>, RemoteError> {
    let key = put.key.clone();
    let (compare, success) = (vec![Compare::absent(key.clone())], vec![Operation::Put(put)]);
    node.system
        .txn(TxnRequest { compare, success, failure: Vec::new() })
        .await
        .map_err(unavailable)?;
    get(node, key).await
}
