//! Who gets into the console, and as whom.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use base64::prelude::{BASE64_URL_SAFE_NO_PAD as BASE64, Engine};
use onefold_admin::{ConsoleLink, OpenConsole};
use onefold_cipher::Key;
use onefold_console::{AccessKey, Standing};
use onefold_kv::{KeyValue, Kv, LeaseGrantRequest, PutRequest, RangeRequest};
use onefold_s3::{Credentials, Secret};
use onefold_tls::{Role, Subject, Token};
use onefold_transport::{RemoteCode, RemoteError, Router, methods};
use onefold_types::NodeId;
use parking_lot::{Mutex, MutexGuard};
use serde_json::json;

use super::audit::Deed;
use super::tokens::put_first;
use super::{S3Door, unavailable};
use crate::AccessControl;
use crate::PEER_TIMEOUT;

const SECRET_KEY: &str = "security/console-secret";
const ENDED_PREFIX: &str = "security/console-ended/";
const LINK_LIFETIME: Duration = Duration::from_secs(300);
/// Links of one node that are not used yet; the oldest gives way.
const LINKS_MAX: usize = 1024;

methods! {
    /// Uses up a link of the node that is asked; says name, role and number of who made it.
    463 RedeemLink "console.redeem" [u8; 16] => Option<(String, Option<Role>, Option<u64>)>;
}

/// The links that this node has made. In memory, so that there is a way in without a majority.
#[derive(Default)]
pub(super) struct Links(Mutex<VecDeque<Link>>);

struct Link {
    digest: String,
    made: Instant,
    subject: Subject,
}

impl Links {
    fn valid(&self) -> MutexGuard<'_, VecDeque<Link>> {
        let mut links = self.0.lock();
        links.retain(|it| it.made.elapsed() < LINK_LIFETIME);
        links
    }

    fn take(&self, secret: &[u8; 16]) -> Option<Subject> {
        let (mut links, digest) = (self.valid(), Token::digest(secret));
        let place = links.iter().position(|it| it.digest == digest)?;
        Some(links.remove(place)?.subject)
    }
}

/// Whom a plain peer port takes everybody for.
fn root() -> Subject {
    Subject::new("root", Role::Admin)
}

pub(super) fn register(node: &Arc<AccessControl>, router: &mut Router) {
    // The guard answers visitors itself.
    router.answer(OpenConsole, node, async |node, ()| Ok(link(&node, root())));
    router.answer_node(RedeemLink, node, async |node, _, secret| {
        Ok(node.security.links.take(&secret).map(|it| (it.name, it.role, it.user)))
    });
}

pub(super) fn link(node: &AccessControl, subject: Subject) -> ConsoleLink {
    let (secret, user): ([u8; 16], _) = (rand::random(), subject.name.clone());
    let mut links = node.security.links.valid();
    if links.len() == LINKS_MAX {
        links.pop_front();
    }
    links.push_back(Link { digest: Token::digest(&secret), made: Instant::now(), subject });
    let scheme = if node.security.ports.https.is_some() { "https" } else { "http" };
    let address = &node.http_address;
    let url = format!("{scheme}://{address}/#link={}.{}", node.id, BASE64.encode(secret));
    ConsoleLink { url, user, valid_s: LINK_LIFETIME.as_secs() }
}

/// The node as the console asks it.
pub(crate) struct ConsoleDoor(pub(crate) Arc<AccessControl>);

impl ConsoleDoor {
    /// What this node's replica has.
    async fn find(&self, key: String) -> Result<Option<KeyValue>, RemoteError> {
        let request = RangeRequest { serializable: true, ..RangeRequest::key(key) };
        Ok(self.0.system.range(request).await.map_err(unavailable)?.kvs.pop())
    }
}

#[async_trait]
impl onefold_console::Door for ConsoleDoor {
    async fn secret(&self) -> Result<Key, RemoteError> {
        let stored = match self.find(SECRET_KEY.to_owned()).await? {
            None => put_first(&self.0, PutRequest::new(SECRET_KEY, Key::random().reveal())).await?,
            stored => stored,
        };
        let damaged = || RemoteError::new(RemoteCode::Internal, "the console's secret is damaged");
        stored.and_then(|it| Key::parse(&it.value)).ok_or_else(damaged)
    }

    async fn redeem(&self, code: &str) -> Result<Option<Subject>, RemoteError> {
        let parts = code.split_once('.').and_then(|(maker, secret)| {
            Some((
                NodeId(maker.parse().ok()?),
                <[u8; 16]>::try_from(BASE64.decode(secret).ok()?).ok()?,
            ))
        });
        let Some((maker, secret)) = parts else { return Ok(None) };
        if maker == self.0.id {
            return Ok(self.0.security.links.take(&secret));
        }
        // A node that is gone has taken its links along.
        let told = self.0.peers.ask::<RedeemLink>(maker, &secret, PEER_TIMEOUT).await;
        Ok(told.ok().flatten().map(|(name, role, user)| Subject { name, role, user }))
    }

    fn user(&self, subject: &Subject) -> Option<Standing> {
        let permit = self.0.security.door.directory.with(|it| it.permit_of(subject))?;
        let files = Secret::new("", false).with_user(permit.files.clone());
        Some(Standing { name: subject.name.clone(), subject: Some(subject.clone()), files })
    }

    async fn access_key(&self, name: &str) -> Result<Option<AccessKey>, RemoteError> {
        let Some((key, user)) = self.0.keys.whole(name).await? else { return Ok(None) };
        let files = S3Door(self.0.clone()).secret(name).await;
        let files =
            files.map_err(|error| RemoteError::new(RemoteCode::Unavailable, error.to_string()))?;
        let Some(files) = files else { return Ok(None) };
        let subject = match user {
            // Its user meant it to do less.
            _ if key.policy.is_some() => None,
            Some((name, number)) => self
                .0
                .security
                .door
                .directory
                .with(|it| Some(it.find(&name, number)?.record.subject())),
            // That of `onefold dev`: who can show it reaches a peer port that believes everybody.
            None => (key.loopback_only && self.0.security.ports.peer.is_none()).then(root),
        };
        let name = subject.as_ref().map_or(key.access_key, |it| it.name.clone());
        let standing = Standing { name, subject, files };
        Ok(Some(AccessKey {
            secret_key: key.secret_key,
            loopback_only: key.loopback_only,
            standing,
        }))
    }

    async fn end(&self, session: u64, remaining: Duration) -> Result<(), RemoteError> {
        let lease = LeaseGrantRequest {
            id: Default::default(),
            ttl_seconds: remaining.as_secs().cast_signed(),
        };
        let lease = self.0.system.lease_grant(lease).await.map_err(unavailable)?.id;
        let put = PutRequest { lease, ..PutRequest::new(format!("{ENDED_PREFIX}{session:x}"), "") };
        put_first(&self.0, put).await.map(drop)
    }

    async fn has_ended(&self, session: u64) -> Result<bool, RemoteError> {
        Ok(self.find(format!("{ENDED_PREFIX}{session:x}")).await?.is_some())
    }

    fn audit(
        &self,
        who: Option<&Standing>,
        from: &str,
        action: &str,
        target: Option<&str>,
        refusal: Option<&str>,
    ) {
        let deed = Deed::new(who.and_then(|it| it.subject.as_ref()), from, action, json!(target));
        self.0.security.door.audit.ended(&deed.or_by(who.map(|it| &*it.name)), refusal, true);
    }
}
