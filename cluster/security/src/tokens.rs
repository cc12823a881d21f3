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
use onefold_records::schema;
use onefold_tls::{Token, subject_of_pem};
use onefold_transport::{RemoteCode, RemoteError, Router};
use serde::{Deserialize, Serialize};

use crate::AccessControl;
use crate::logins::{LOGIN_LIFETIME, note_issued};
use crate::record::UserRecord;
use crate::users;
use crate::{json, unavailable};

const PREFIX: &str = schema::TOKENS.prefix;
/// Nodes that a token names.
const ADDRESSES_MAX: usize = 3;

/// Whom a token is for.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Invited {
    Node,
    User(Box<UserRecord>),
}

pub(crate) fn register(control: &Arc<AccessControl>, router: &mut Router) {
    router.answer(InviteNode, control, async |control, lifetime| {
        make(&control, Invited::Node, lifetime).await
    });
    router.answer(Redeem, control, async |control, claim| redeem(&control, claim).await);
}

pub(crate) async fn make(
    control: &AccessControl,
    invited: Invited,
    lifetime: Duration,
) -> Result<String, RemoteError> {
    let others =
        control.peers.addresses().into_iter().filter(|(id, _)| *id != control.id).map(|(_, at)| at);
    let addresses = [control.advertise.clone()].into_iter().chain(others).take(ADDRESSES_MAX);
    let token = Token::generate(control.security.ca()?, addresses.collect());
    let ttl_seconds = lifetime.min(TOKEN_LIFETIME_MAX).as_secs().cast_signed();
    let lease = LeaseGrantRequest { id: Default::default(), ttl_seconds };
    let lease = control.system.lease_grant(lease).await.map_err(unavailable)?.id;
    let put = PutRequest { lease, ..PutRequest::new(key(&token.secret), json(&invited)) };
    control.system.put(put).await.map_err(unavailable)?;
    Ok(token.reveal())
}

async fn redeem(control: &AccessControl, claim: Claim) -> Result<String, RemoteError> {
    let denied = |text: &str| RemoteError::new(RemoteCode::Denied, text);
    let gone = || denied("the token has expired, or was withdrawn; ask for a new one");
    let (authority, key) = (control.security.ca()?, key(&claim.secret));
    let token = get(control, key.clone()).await?.ok_or_else(gone)?;
    let mut login = None;
    let granted = match (serde_json::from_slice(&token.value).map_err(|_| gone())?, &claim.claimant)
    {
        (Invited::Node, Claimant::Node(_)) => authority.secret_pem(),
        (Invited::User(record), Claimant::User(public_key)) => {
            // The role may have changed since the token was made; revoking all logins withdraws it.
            let directory = users::current(control).await?;
            let user = directory.find(&record.user.name, record.number).map(|it| &it.record);
            let user = user.filter(|it| it.generation() == record.generation()).ok_or_else(gone)?;
            let signed = authority.sign(public_key, &user.subject(), &[], LOGIN_LIFETIME);
            let certificate = signed.map_err(|error| denied(&error.to_string()))?;
            let subject =
                subject_of_pem(&certificate).map_err(|error| denied(&error.to_string()))?;
            login = subject.login.map(|id| (user.clone(), id));
            certificate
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
    if put_first(control, claim).await?.ok_or_else(gone)?.value != claimant {
        return Err(denied("the token was used already, and is good only once; ask for a new one"));
    }
    if let Some((user, id)) = login {
        note_issued(control, &user, id, LOGIN_LIFETIME).await?;
    }
    Ok(granted)
}

fn key(secret: &[u8; 16]) -> String {
    format!("{PREFIX}{}", Token::digest(secret))
}

pub(crate) async fn get(
    control: &AccessControl,
    key: impl Into<bytes::Bytes>,
) -> Result<Option<KeyValue>, RemoteError> {
    Ok(control.system.range(RangeRequest::key(key)).await.map_err(unavailable)?.kvs.pop())
}

/// Writes a key unless it exists, and says what is there afterwards.
pub(crate) async fn put_first(
    control: &AccessControl,
    put: PutRequest,
) -> Result<Option<KeyValue>, RemoteError> {
    let key = put.key.clone();
    let (compare, success) = (vec![Compare::absent(key.clone())], vec![Operation::Put(put)]);
    control
        .system
        .txn(TxnRequest { compare, success, failure: Vec::new() })
        .await
        .map_err(unavailable)?;
    get(control, key).await
}
