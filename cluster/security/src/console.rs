//! Authentication at the console: links, sessions and access keys.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use base64::prelude::{BASE64_URL_SAFE_NO_PAD as BASE64, Engine};
use futures::future::BoxFuture;
use onefold_admin::{ConsoleLink, OpenConsole};
use onefold_authz::{AuditLog, Permissions, Role, Subject};
use onefold_cipher::Key;
use onefold_console::{AccessKey, Identity};
use onefold_kv::{Kv, LeaseGrantRequest};
use onefold_records::{Consistency, Table, commit, schema};
use onefold_s3::{AccessKeys, Secret};
use onefold_tls::Token;
use onefold_transport::{RemoteCode, RemoteError, Router, methods};
use onefold_types::NodeId;
use parking_lot::{Mutex, MutexGuard};

use crate::authentication::S3Authenticator;
use crate::directory::{Directory, root};
use crate::{AccessControl, PEER_TIMEOUT, secrets, sign_in, unavailable};

const ENDED: Table<String> = schema::ENDED_SESSIONS.of();
const LINK_LIFETIME: Duration = Duration::from_secs(300);
/// Links of one node that are not used yet; the oldest gives way.
const LINKS_MAX: usize = 1024;

methods! {
    /// Uses up a link of the node that is asked; says name, role and number of who made it.
    463 RedeemLink "console.redeem" [u8; 16] => Option<(String, Option<Role>, Option<u64>)>, Peer on Cluster;
    /// Uses up a link, and also says which login made it. Release 0.2.0 knows only [`RedeemLink`].
    475 RedeemLoginLink "console.redeem_login" [u8; 16] => Option<Subject>, Peer on Cluster;
}

/// The links that this node has made. In memory, so that there is a way in without a majority.
#[derive(Default)]
pub(crate) struct Links(Mutex<VecDeque<Link>>);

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

pub(crate) fn register(control: &Arc<AccessControl>, router: &mut Router) {
    // On an encrypted cluster `rpc` answers, with the caller's subject.
    router.answer(OpenConsole, control, async |control, ()| Ok(link(&control, root())));
    router.answer_node(RedeemLoginLink, control, async |control, _, secret| {
        Ok(control.security.links.take(&secret))
    });
    router.answer_node(RedeemLink, control, async |control, _, secret| {
        Ok(control.security.links.take(&secret).map(|it| (it.name, it.role, it.user)))
    });
}

pub(crate) fn link(control: &AccessControl, subject: Subject) -> ConsoleLink {
    let (secret, user): ([u8; 16], _) = (rand::random(), subject.name.clone());
    let mut links = control.security.links.valid();
    if links.len() == LINKS_MAX {
        links.pop_front();
    }
    links.push_back(Link { digest: Token::digest(&secret), made: Instant::now(), subject });
    let scheme = if control.security.ports.https.is_some() { "https" } else { "http" };
    let address = &control.http_address;
    let url = format!("{scheme}://{address}/#link={}.{}", control.id, BASE64.encode(secret));
    ConsoleLink { url, user, valid_s: LINK_LIFETIME.as_secs() }
}

/// Looks up sessions, users and access keys for the console.
pub(crate) struct ConsoleAuthenticator(pub(crate) Arc<AccessControl>);

impl onefold_console::Authenticator for ConsoleAuthenticator {
    fn secret(&self) -> BoxFuture<'_, Result<Key, RemoteError>> {
        Box::pin(async move {
            // No session is valid without the secret, so none is judged before the users are known.
            if self.0.security.directory.is_unread() {
                self.0
                    .security
                    .directory
                    .load(&self.0.system, Consistency::Serializable)
                    .await
                    .map_err(unavailable)?;
            }
            secrets::obtain(&self.0.system, &schema::CONSOLE_SECRET.of()).await
        })
    }

    fn redeem<'a>(&'a self, code: &'a str) -> BoxFuture<'a, Result<Option<Subject>, RemoteError>> {
        Box::pin(async move {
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
            match self.0.peers.ask::<RedeemLoginLink>(maker, &secret, PEER_TIMEOUT).await {
                Err(error) if error.remote_code() == Some(RemoteCode::Unsupported) => {
                    let maker = self.0.peers.ask::<RedeemLink>(maker, &secret, PEER_TIMEOUT).await;
                    Ok(maker.ok().flatten().map(|(name, role, user)| Subject {
                        name,
                        role,
                        user,
                        ..Subject::default()
                    }))
                }
                maker => Ok(maker.ok().flatten()),
            }
        })
    }

    fn providers(&self) -> Vec<String> {
        sign_in::providers_for_people(&self.0)
    }

    fn begin_sign_in<'a>(
        &'a self,
        provider: &'a str,
        redirect_url: &'a str,
    ) -> BoxFuture<'a, Result<(String, String), RemoteError>> {
        Box::pin(sign_in::begin_in_browser(&self.0, provider, redirect_url))
    }

    fn finish_sign_in<'a>(
        &'a self,
        ticket: &'a str,
        query: &'a str,
    ) -> BoxFuture<'a, Result<(Subject, u64), RemoteError>> {
        Box::pin(async move {
            let signed_in = sign_in::finish_in_browser(&self.0, ticket, query).await?;
            Ok((signed_in.subject(), signed_in.ends_s))
        })
    }

    fn user(&self, subject: &Subject) -> Option<Identity> {
        let find = |directory: &Directory| {
            directory.authenticate(subject).zip(directory.permissions_of(subject))
        };
        let (subject, user) = self.0.security.directory.with(find)?;
        let files = Secret::new("", false).with_user(user);
        Some(Identity { name: subject.name.clone(), subject: Some(subject), files })
    }

    fn permissions(&self, subject: &Subject) -> Option<Arc<Permissions>> {
        self.0.security.directory.with(|directory| directory.permissions_of(subject))
    }

    fn access_key<'a>(
        &'a self,
        name: &'a str,
    ) -> BoxFuture<'a, Result<Option<AccessKey>, RemoteError>> {
        Box::pin(async move {
            let Some(key) = self.0.keys.stored(name).await? else { return Ok(None) };
            let files = S3Authenticator(self.0.clone()).secret(name).await;
            let files = files
                .map_err(|error| RemoteError::new(RemoteCode::Unavailable, error.to_string()))?;
            let Some(files) = files.filter(|secret| !secret.is_suspended()) else {
                return Ok(None);
            };
            let subject = match key.user {
                // Its user meant it to do less.
                _ if key.policy.is_some() => None,
                Some((name, number)) => self
                    .0
                    .security
                    .directory
                    .with(|it| Some(it.find(&name, number)?.record.subject())),
                // That of `onefold dev`: who can show it reaches a peer port that believes everybody.
                None => (key.loopback_only && self.0.security.ports.peer.is_none()).then(root),
            };
            let name = subject.as_ref().map_or(name, |it| &it.name).to_owned();
            let identity = Identity { name, subject, files };
            Ok(Some(AccessKey {
                secret_key: key.secret_key,
                number: key.number,
                loopback_only: key.loopback_only,
                identity,
            }))
        })
    }

    fn end(&self, session: u64, remaining: Duration) -> BoxFuture<'_, Result<(), RemoteError>> {
        Box::pin(async move {
            let lease = LeaseGrantRequest {
                id: Default::default(),
                ttl_seconds: remaining.as_secs().cast_signed(),
            };
            let lease = self.0.system.lease_grant(lease).await.map_err(unavailable)?.id;
            let record = ENDED.record(format_args!("{session:x}"));
            let put = record.put_leased(&String::new(), lease);
            commit(&self.0.system, vec![record.is_absent()], vec![put])
                .await
                .map(drop)
                .map_err(unavailable)
        })
    }

    fn has_ended(&self, session: u64) -> BoxFuture<'_, Result<bool, RemoteError>> {
        Box::pin(async move {
            let record = ENDED.record(format_args!("{session:x}"));
            let stored = record.get(&self.0.system, Consistency::Serializable).await;
            Ok(stored.map_err(unavailable)?.is_some())
        })
    }

    fn audit_log(&self) -> &dyn AuditLog {
        &self.0.security.audit
    }
}
