//! Temporary access keys (`docs/decisions/0097-temporary-keys.md`).
//!
//! None is stored. The session token says, under the cluster's seal, where the key came from, what narrows it and when
//! it ends. It holds no rights: those of its origin are looked up for each request.

use std::time::Duration;

use onefold_authz::revocation::Issued;
use onefold_authz::{AuditEvent, AuditLog, Origin, Outcome, RequestContext};
use onefold_s3::{KeyRefusal, KeyRequest, Proof, SESSION_POLICY_BYTES_MAX, Secret, TemporaryKey};
use onefold_types::Feature;
use onefold_types::tagged::Record;
use rand::seq::IndexedRandom;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::authentication::{secret_of_key, secret_of_user};
use crate::key_store::record::KeyUser;
use crate::seal::Seal;
use crate::web_identity::{WebIdentity, identify, to_refusal};
use crate::{AccessControl, now};

/// As AWS's temporary keys look, which is what scanners for leaked secrets know.
const PREFIX: &str = "ASIA";
const ALPHABET: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";
const RANDOM_CHARS: usize = 16;
const DURATION_DEFAULT: Duration = Duration::from_hours(1);

const TOKEN_PURPOSE: &str = "session token";
const SECRET_PURPOSE: &str = "secret of a temporary key";
const DIGEST_PURPOSE: &str = "digest of a permanent key";

/// What a session token says.
#[derive(Serialize, Deserialize)]
struct Session {
    access_key: String,
    source: Source,
    policies: Vec<String>,
    expires_s: u64,
    /// Up to which revision the node knew all revocations when it issued the first key of the chain.
    #[serde(default)]
    revision: u64,
    /// When that was, in seconds since 1970. Release 0.4.0 did not say.
    #[serde(default)]
    issued_s: Option<u64>,
}

impl Record for Session {
    const NAME: &'static str = "a session token";
}

/// Whose rights a temporary key has.
#[derive(Serialize, Deserialize)]
enum Source {
    /// A permanent key, with a digest of its secret: a later key of the same name is another one.
    Key { access_key: String, digest: String },
    /// The user that a provider's subject is bound to, for as long as it is.
    Binding { provider: String, subject: String, user: KeyUser, generation: u32 },
    /// A person who has signed in at a provider.
    Person { user: KeyUser, generation: u32 },
}

fn unavailable(error: impl ToString) -> KeyRefusal {
    KeyRefusal::Unavailable(error.to_string())
}

fn invalid_token(reason: &str) -> KeyRefusal {
    KeyRefusal::InvalidToken(reason.to_owned())
}

/// The secret of an access key whose request has a session token.
pub(crate) async fn secret(
    control: &AccessControl,
    access_key: &str,
    token: &str,
) -> Result<Secret, KeyRefusal> {
    let Some((seal, session)) = open(control, access_key, token).await? else {
        return permanent_secret(control, access_key).await;
    };
    if session.has_expired(control) {
        return Err(KeyRefusal::ExpiredToken);
    }
    let (secret, principal) = rights_of(control, seal, &session).await?;
    Ok(secret.temporary(seal.derive(SECRET_PURPOSE, access_key), principal, session.policies))
}

/// Nothing unless the token is that of this temporary key.
async fn open<'a>(
    control: &'a AccessControl,
    access_key: &str,
    token: &str,
) -> Result<Option<(&'a Seal, Session)>, KeyRefusal> {
    if !access_key.starts_with(PREFIX) {
        return Ok(None);
    }
    let Some(seal) = Seal::find(control).await.map_err(to_refusal)? else { return Ok(None) };
    let session = seal.open::<Session>(TOKEN_PURPOSE, token);
    Ok(session.filter(|session| session.access_key == access_key).map(|session| (seal, session)))
}

/// A permanent key has no token. Releases up to 0.3.0 ignored one, so the keys that they made go on doing that.
async fn permanent_secret(control: &AccessControl, access_key: &str) -> Result<Secret, KeyRefusal> {
    let Some(secret) = secret_of_key(control, access_key).await.map_err(unavailable)? else {
        return Err(invalid_token("the session token is malformed, or of another key or cluster"));
    };
    let refuses_tokens = control.keys.refuses_tokens(access_key).await.map_err(unavailable)?;
    if refuses_tokens && control.cluster.has_feature(Feature::Federation).await {
        return Err(invalid_token(
            "a permanent access key has no session token; unset AWS_SESSION_TOKEN",
        ));
    }
    Ok(secret)
}

/// What the source of a session may do now, and the name that policies know it by.
async fn rights_of(
    control: &AccessControl,
    seal: &Seal,
    Session { source, revision, issued_s, .. }: &Session,
) -> Result<(Secret, String), KeyRefusal> {
    let issued = Issued::AtRevision(*revision);
    let (user, generation) = match source {
        Source::Key { access_key, digest } => {
            let secret = secret_of_key(control, access_key).await.map_err(unavailable)?;
            let secret =
                secret.filter(|secret| seal.derive(DIGEST_PURPOSE, secret.key()) == *digest);
            let gone = || invalid_token("the key that this one came from was removed or replaced");
            let directory = &control.security.directory;
            let is_revoked =
                directory.with(|known| known.revocations.ends_keys_from(access_key, issued));
            let secret = secret.filter(|_| !is_revoked).ok_or_else(gone)?;
            if let Some(user) = secret.user()
                && directory.with(|known| known.has_revoked_sign_in_at(&user.name, *issued_s))
            {
                return Err(invalid_token("the sign-in that this key came from was revoked"));
            }
            let of_key = secret.principal().unwrap_or(access_key);
            let principal = secret.user().map_or(of_key, |user| &user.name).to_owned();
            return Ok((secret, principal));
        }
        Source::Binding { user, generation, .. } | Source::Person { user, generation } => {
            (user, *generation)
        }
    };
    let secret =
        secret_of_user(control, Secret::new("", false), user).await.map_err(unavailable)?;
    let secret = secret.ok_or_else(|| invalid_token("the key's user was removed"))?;
    // `secret_of_user` has brought a node that knew no users up to date.
    control.security.directory.with(|directory| {
        if directory
            .find(&user.0, user.1)
            .is_none_or(|entry| generation < entry.record.generation())
        {
            return Err(invalid_token("all logins of the key's user were revoked"));
        }
        if let Source::Binding { provider, subject, .. } = source
            && (directory.user_bound_to(provider, subject) != Some(user)
                || directory.revocations.ends_binding(provider, subject, issued))
        {
            return Err(invalid_token("the key's subject is no longer bound to its user"));
        }
        Ok((secret, user.0.clone()))
    })
}

/// Issues a key. `log` hears of it.
pub(crate) async fn issue(
    control: &AccessControl,
    request: KeyRequest<'_>,
    log: Option<&dyn AuditLog>,
) -> Result<TemporaryKey, KeyRefusal> {
    let feature = control.cluster.require_feature(Feature::Federation, "issuing temporary keys");
    feature.await.map_err(to_refusal)?;
    let seal = Seal::obtain(control).await.map_err(to_refusal)?;
    let duration = request.duration.unwrap_or(DURATION_DEFAULT);
    // Before the proof is looked at, so that no revocation falls between the two.
    let revision = control.security.directory.with(|known| known.revision.get());
    let mut identity = None;
    let mut session = match request.proof {
        Proof::Key { access_key, secret_key, session_token } => {
            let parent = open(control, access_key, session_token.unwrap_or_default()).await?;
            // A key that comes from a temporary one keeps that one's policies and end.
            parent.map(|(_, session)| session).unwrap_or_else(|| {
                let digest = seal.derive(DIGEST_PURPOSE, secret_key);
                Session::of(
                    Source::Key { access_key: access_key.to_owned(), digest },
                    u64::MAX,
                    revision,
                )
            })
        }
        Proof::WebIdentity(token) => {
            let identified = identify(control, token).await;
            control.security.providers.count_sign_in(identified.is_ok());
            session_of(control, identity.insert(identified?), request.duration, revision)?
        }
    };
    session.access_key = draw_access_key();
    session.expires_s = session.expires_s.min((now() + duration).as_secs());
    session.policies.extend(request.policy.map(str::to_owned));
    if session.policies.iter().map(String::len).sum::<usize>() > SESSION_POLICY_BYTES_MAX {
        return Err(KeyRefusal::Invalid(format!(
            "with those of the caller's own key, the session policies exceed {SESSION_POLICY_BYTES_MAX} bytes"
        )));
    }
    let (secret, principal) = rights_of(control, seal, &session).await?;
    if secret.is_suspended() {
        return Err(KeyRefusal::Denied(format!("the sign-in of {principal} has expired")));
    }
    refuse_other_user(control, request.role, &principal)?;

    let key = TemporaryKey {
        secret_key: seal.derive(SECRET_PURPOSE, &session.access_key),
        session_token: seal.close(TOKEN_PURPOSE, &session),
        access_key: session.access_key,
        expires_s: session.expires_s,
        account: secret.account().clone(),
        principal,
        subject: identity.as_ref().map(|identity| identity.subject.clone()),
    };
    control.security.providers.count_temporary_key();
    if let Some(log) = log {
        audit(log, &request, identity.as_ref(), &key);
    }
    Ok(key)
}

impl Session {
    /// One without a name yet, which cannot outlast `expires_s`.
    fn of(source: Source, expires_s: u64, revision: u64) -> Self {
        let issued_s = Some(now().as_secs());
        Self {
            access_key: String::new(),
            source,
            policies: Vec::new(),
            expires_s,
            revision,
            issued_s,
        }
    }

    /// A bound subject's key lasts as long as its provider allows now, which may be less than when it was issued.
    fn has_expired(&self, control: &AccessControl) -> bool {
        let mut ends_s = self.expires_s;
        if let (Source::Binding { provider, .. }, Some(issued_s)) = (&self.source, self.issued_s) {
            let lifetime_s = control.security.directory.with(|directory| {
                directory.providers.get(provider).map(|known| known.provider.session_seconds)
            });
            ends_s = lifetime_s.map_or(ends_s, |lifetime_s| ends_s.min(issued_s + lifetime_s));
        }
        ends_s <= now().as_secs()
    }
}

fn session_of(
    control: &AccessControl,
    WebIdentity { provider, subject, user, ends_s }: &WebIdentity,
    duration: Option<Duration>,
    revision: u64,
) -> Result<Session, KeyRefusal> {
    let name = &provider.name;
    let longest_s = provider.session_seconds;
    if duration.is_some_and(|duration| duration.as_secs() > longest_s) {
        return Err(KeyRefusal::Invalid(format!(
            "DurationSeconds is at most {longest_s} for the provider {name}"
        )));
    }
    let directory = &control.security.directory;
    let generation = directory.with(|known| Some(known.find(&user.0, user.1)?.record.generation()));
    let removed = || KeyRefusal::Denied(format!("the user {} was removed", user.0));
    let generation = generation.ok_or_else(removed)?;
    let user = user.clone();
    if let Some(ends_s) = ends_s {
        return Ok(Session::of(Source::Person { user, generation }, *ends_s, revision));
    }
    // The key may outlast the token: a pod's can have only minutes left.
    let source =
        Source::Binding { provider: name.clone(), subject: subject.clone(), user, generation };
    Ok(Session::of(source, now().as_secs() + longest_s, revision))
}

/// Clients have to send some role, and most make one up. Who names a user expects that user's rights.
fn refuse_other_user(
    control: &AccessControl,
    role: Option<&str>,
    principal: &str,
) -> Result<(), KeyRefusal> {
    let is_user =
        |name: &&str| control.security.directory.with(|known| known.users.contains_key(*name));
    match role.filter(|name| *name != principal).filter(is_user) {
        Some(other) => Err(KeyRefusal::Denied(format!(
            "{principal} cannot act as {other}; a temporary key has the rights of its caller"
        ))),
        None => Ok(()),
    }
}

fn draw_access_key() -> String {
    let mut generator = rand::rng();
    let draws = std::iter::repeat_with(|| ALPHABET.choose(&mut generator).copied());
    PREFIX.chars().chain(draws.flatten().map(char::from).take(RANDOM_CHARS)).collect()
}

fn audit(
    log: &dyn AuditLog,
    request: &KeyRequest<'_>,
    identity: Option<&WebIdentity>,
    key: &TemporaryKey,
) {
    let mut target = json!({ "session": request.session_name, "expires_s": key.expires_s });
    let mut operation = "sts.AssumeRole";
    if let Some(identity) = identity {
        operation = "sts.AssumeRoleWithWebIdentity";
        target["provider"] = json!(identity.provider.name);
        target["subject"] = json!(identity.subject);
    }
    let user = Some(key.principal.clone());
    let context = RequestContext { subject: None, user, origin: Origin::Host(request.address) };
    let event = AuditEvent::new(&context, operation, target, Outcome::Done);
    log.record(AuditEvent { created: Some(key.access_key.clone()), ..event });
}
