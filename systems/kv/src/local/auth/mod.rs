//! Authentication on a node: identifies callers, and does what needs a clock or randomness.
//!
//! ```text
//! password   hashing and checking, where it stops nobody
//! token      what clients show instead of a password
//! ```
//!
//! The users and roles that the store told last are in `known`, beside this folder.
//! What a caller may do is decided by the core, on the state that answers.

mod password;
mod token;

use std::sync::Arc;

use async_trait::async_trait;
use onefold_kv_core::store::AuthState;
use onefold_kv_core::store::question::Credentials;

use super::LocalKv;
use crate::{
    Auth, AuthAnswer, AuthChange, AuthError, AuthQuery, AuthToken, Caller, Header, KeySpan,
    KvError, Password,
};
pub(super) use password::{Hasher, hashed};
pub(super) use token::Uses;

#[async_trait]
impl Auth for LocalKv {
    async fn change(&self, change: AuthChange) -> Result<Header, KvError> {
        let hash = match change.password().cloned() {
            Some(Password::Plain(plain)) => {
                // The log decides; but nobody else is to make this node hash passwords.
                self.view_for_root().await?;
                Some(self.inner.hasher.hash(plain).await?)
            }
            Some(other) => hashed(other)?,
            None => None,
        };
        self.write(change.prepared(hash, rand::random())).await
    }

    async fn ask(&self, query: AuthQuery) -> Result<AuthAnswer, KvError> {
        self.read(query).await
    }

    async fn authenticate(&self, name: String, password: String) -> Result<AuthToken, KvError> {
        let (header, auth) = self.read(Credentials).await?;
        if !auth.is_enabled() {
            return Err(AuthError::NotEnabled.into());
        }
        let hasher = &self.inner.hasher;
        let Some((proof, hash)) = auth.login(name) else {
            // It takes as long as for a user who exists.
            hasher.check(None, password).await?;
            return Err(AuthError::WrongPassword.into());
        };
        let hash = hash.ok_or(AuthError::NoPassword)?;
        if !hasher.check(Some(hash), password).await? {
            return Err(AuthError::WrongPassword.into());
        }
        let token = token::sign(auth.token_key(), &proof, token::now());
        Ok(AuthToken { header, token })
    }

    async fn identify(&self, token: &str) -> Result<Caller, KvError> {
        let known = self.inner.shared.auth.state();
        if known.is_enabled()
            && let Ok(caller) = self.owner(&known, token)
        {
            return Ok(caller);
        }
        // Another node may know of the token what this one does not yet.
        let (_, auth) = self.read(Credentials).await?;
        if !auth.is_enabled() {
            return Ok(Caller::Anonymous);
        }
        Ok(self.owner(&auth, token)?)
    }
}

impl LocalKv {
    /// What permits a watch on a span, as long as it does.
    pub(super) fn watch_permit(&self, span: KeySpan) -> WatchPermit {
        WatchPermit {
            shared: self.inner.shared.clone(),
            caller: self.caller.clone(),
            span,
            seen: None,
        }
    }

    /// Whom a token belongs to, if it is as good as a password now.
    fn owner(&self, auth: &AuthState, token: &str) -> Result<Caller, AuthError> {
        let now = token::now();
        let token = token::verify(auth.token_key(), token).ok_or(AuthError::InvalidToken)?;
        if !auth.accepts(&token.proof) || !self.inner.token_uses.is_alive(&token, now) {
            return Err(AuthError::InvalidToken);
        }
        Ok(Caller::User(token.proof))
    }
}

/// Whether a watch may still hear of its keys.
pub(super) struct WatchPermit {
    shared: Arc<super::Shared>,
    /// With the first check passed, this is the caller as one who was [let in](Caller::let_in).
    caller: Caller,
    span: KeySpan,
    /// The count of changes at which it might.
    seen: Option<u64>,
}

impl WatchPermit {
    /// Refuses a watch that is not permitted (any more).
    pub(super) fn check(&mut self) -> Result<(), KvError> {
        if self.caller == Caller::Trusted {
            return Ok(());
        }
        let changes = self.shared.auth.changes();
        if self.seen != Some(changes) {
            self.shared.auth.state().may_read(&self.caller, &self.span)?;
            if self.seen.replace(changes).is_none() {
                self.caller = self.caller.let_in();
            }
        }
        Ok(())
    }
}
