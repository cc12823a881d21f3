//! What clients and drivers ask about users and roles.

use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

use super::{AuthState, RoleKeys, User};
use crate::{
    AuthAnswer, AuthError, AuthQuery, Caller, Header, KeySpan, Permission, PermissionKind, Proof,
    ROOT,
};

impl AuthState {
    /// Whether authentication is on.
    pub fn is_enabled(&self) -> bool {
        self.switch.is_enabled
    }

    /// The key that signs tokens.
    pub fn token_key(&self) -> &[u8; 32] {
        &self.switch.key
    }

    /// What a user's password proves, and its hash if the user has one. Nothing for an unknown name.
    pub fn login(&self, name: String) -> Option<(Proof, Option<String>)> {
        let hash = self.users.get(&name)?.hash.clone();
        Some((Proof { name, revision: self.switch.revision }, hash))
    }

    /// Whether a proof still counts.
    pub fn accepts(&self, proof: &Proof) -> bool {
        self.user(proof).is_ok()
    }

    /// Refuses a caller who may not read all of these keys.
    ///
    /// # Errors
    /// Why not.
    pub fn may_read(&self, caller: &Caller, span: &KeySpan) -> Result<(), AuthError> {
        self.rights(caller)?.read(span)
    }

    pub(crate) fn answer(
        &self,
        query: &AuthQuery,
        caller: &Caller,
        header: Header,
    ) -> Result<AuthAnswer, AuthError> {
        let mut answer = AuthAnswer {
            header,
            is_enabled: self.switch.is_enabled,
            revision: self.switch.revision,
            names: Vec::new(),
            permissions: Vec::new(),
        };
        match query {
            AuthQuery::Status => {}
            AuthQuery::User(name) => {
                self.root_or(caller, |user, _| user == name)?;
                let user = self.users.get(name).ok_or(AuthError::UserNotFound)?;
                answer.names = user.roles.iter().cloned().collect();
            }
            AuthQuery::Role(name) => {
                self.root_or(caller, |_, user| user.roles.contains(name))?;
                let role = self.roles.get(name).ok_or(AuthError::RoleNotFound)?;
                answer.permissions = permissions(name, role);
            }
            AuthQuery::Users => {
                self.rights(caller)?.root()?;
                answer.names = self.users.keys().cloned().collect();
            }
            AuthQuery::Roles => {
                self.rights(caller)?.root()?;
                answer.names = self.roles.keys().cloned().collect();
            }
            AuthQuery::IsUser => drop(self.rights(caller)?),
            AuthQuery::IsRoot => self.rights(caller)?.root()?,
        }
        Ok(answer)
    }

    /// Refuses whoever is neither root nor a user of whom `or` holds.
    fn root_or(
        &self,
        caller: &Caller,
        or: impl FnOnce(&str, &User) -> bool,
    ) -> Result<(), AuthError> {
        let rights = self.rights(caller)?;
        if let Caller::User(proof) = caller
            && let Ok(user) = self.user(proof)
            && or(&proof.name, user)
        {
            return Ok(());
        }
        rights.root()
    }
}

/// The permissions of a role; those of [`ROOT`] go without saying.
fn permissions(name: &str, role: &RoleKeys) -> Vec<Permission> {
    if name != ROOT {
        return role.role.permissions.clone();
    }
    let everything = Permission {
        kind: PermissionKind::ReadWrite,
        key: Default::default(),
        range_end: [0].to_vec().into(),
    };
    vec![everything]
}
