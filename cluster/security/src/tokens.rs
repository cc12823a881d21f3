//! Letting one node or login in.
//!
//! A token is a key of the system keyspace, named by the digest of its secret and ended by a lease, so
//! that no wall clock matters. Its first claim is written beside it, in a transaction.

use std::sync::Arc;
use std::time::Duration;

use onefold_admin::{Claim, Claimant, InviteNode, Redeem, TOKEN_LIFETIME_MAX};
use onefold_kv::{Kv, LeaseGrantRequest, RangeRequest};
use onefold_records::{Consistency, Record, commit, schema};
use onefold_tls::{Token, subject_of_pem};
use onefold_transport::{RemoteCode, RemoteError, Router};
use serde::{Deserialize, Serialize};

use crate::AccessControl;
use crate::logins::{LOGIN_LIFETIME, note_issued};
use crate::record::UserRecord;
use crate::users;
use crate::{json, unavailable};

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
    let put = token_of(&token.secret).put_leased(&invited, lease);
    commit(&control.system, Vec::new(), vec![put]).await.map_err(unavailable)?;
    Ok(token.reveal())
}

async fn redeem(control: &AccessControl, claim: Claim) -> Result<String, RemoteError> {
    let denied = |text: &str| RemoteError::new(RemoteCode::Denied, text);
    let gone = || denied("the token has expired, or was withdrawn; ask for a new one");
    let authority = control.security.ca()?;
    let token = token_of(&claim.secret);
    let found = control.system.range(RangeRequest::key(token.key().to_owned())).await;
    let found = found.map_err(unavailable)?.kvs;
    let invited = token.among(&found).and_then(|stored| stored.value).ok_or_else(gone)?;
    let mut login = None;
    let granted = match (invited, &claim.claimant) {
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
            return Err(denied("the token is for a node; get one from `onefold user create`"));
        }
        (Invited::User(_), _) => {
            return Err(denied("the token is for a login; get one from `onefold node invite`"));
        }
    };
    let first = claim_of(&claim.secret);
    let put = first.put_leased(&claim.claimant, found[0].lease);
    commit(&control.system, vec![first.is_absent()], vec![put]).await.map_err(unavailable)?;
    let claimant =
        first.value(&control.system, Consistency::Linearizable).await.map_err(unavailable)?;
    if json(&claimant.ok_or_else(gone)?) != json(&claim.claimant) {
        return Err(denied("the token was used already, and is good only once; ask for a new one"));
    }
    if let Some((user, id)) = login {
        note_issued(control, &user, id, LOGIN_LIFETIME).await?;
    }
    Ok(granted)
}

fn token_of(secret: &[u8; 16]) -> Record<Invited> {
    schema::TOKENS.of().record(Token::digest(secret))
}

fn claim_of(secret: &[u8; 16]) -> Record<Claimant> {
    schema::TOKENS.of().within(Token::digest(secret)).record("claim")
}
