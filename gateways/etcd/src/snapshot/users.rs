//! The users and roles in an etcd's file.

use std::io::{Seek, Write};

use bytes::Bytes;
use onefold_bbolt::Writer;
use onefold_kv::{Account, Accounts, Password, Permission};
use prost::Message;

use super::read::{EtcdFile, SnapshotError};
use super::schema;
use super::write::WriteError;
use crate::convert::{permission_from_proto, permission_to_proto};
use crate::proto::authpb;

impl EtcdFile {
    /// Reads the users and roles.
    ///
    /// # Errors
    /// When the file is damaged.
    pub fn accounts(&self) -> Result<Accounts, SnapshotError> {
        let mut accounts = Accounts::default();
        for record in self.values(schema::ROLES)? {
            let role = decode_role(record).ok_or_else(|| self.not_etcd("a role is malformed"))?;
            accounts.roles.push(role);
        }
        for record in self.values(schema::USERS)? {
            let user = decode_user(record).ok_or_else(|| self.not_etcd("a user is malformed"))?;
            accounts.users.push(user);
        }
        if let Some(bucket) = self.bucket(schema::AUTH)? {
            for pair in self.pairs(&bucket) {
                let (key, value) = pair?;
                accounts.is_enabled |= key == schema::AUTH_ENABLED && value[..] == [1];
                if let Some(revision) = value.first_chunk().filter(|_| key == schema::AUTH_REVISION)
                {
                    accounts.revision = u64::from_be_bytes(*revision);
                }
            }
        }
        Ok(accounts)
    }

    fn values(&self, bucket: &[u8]) -> Result<Vec<Bytes>, SnapshotError> {
        let Some(bucket) = self.bucket(bucket)? else { return Ok(Vec::new()) };
        self.pairs(&bucket).map(|pair| pair.map(|(_, value)| value)).collect()
    }
}

fn text(bytes: Bytes) -> Option<String> {
    String::from_utf8(bytes.into()).ok()
}

fn decode_role(record: Bytes) -> Option<(String, Vec<Permission>)> {
    let authpb::Role { name, key_permission } = authpb::Role::decode(record).ok()?;
    let permissions =
        key_permission.into_iter().map(permission_from_proto).collect::<Result<_, _>>();
    Some((text(name)?, permissions.ok()?))
}

fn decode_user(record: Bytes) -> Option<Account> {
    let authpb::User { name, password, roles, options } = authpb::User::decode(record).ok()?;
    let has_none = options.is_some_and(|options| options.no_password) || password.is_empty();
    let password = if has_none { Password::None } else { Password::Hashed(text(password)?) };
    Some(Account { name: text(name)?, password, roles })
}

/// Writes the users and roles where etcd looks for them.
pub(super) fn write<W: Write + Seek>(
    writer: &mut Writer<W>,
    accounts: Accounts,
) -> Result<(), WriteError> {
    let mut auth = writer.bucket(schema::AUTH);
    auth.put(schema::AUTH_ENABLED, &[accounts.is_enabled.into()])?;
    auth.put(schema::AUTH_REVISION, &accounts.revision.to_be_bytes())?;
    auth.finish()?;
    let mut roles = writer.bucket(schema::ROLES);
    for (name, permissions) in accounts.roles {
        let key_permission = permissions.into_iter().map(permission_to_proto).collect();
        let record = authpb::Role { name: name.clone().into(), key_permission };
        roles.put(name.as_bytes(), &record.encode_to_vec())?;
    }
    roles.finish()?;
    let mut users = writer.bucket(schema::USERS);
    for Account { name, password, roles } in accounts.users {
        let (password, no_password) = match password {
            Password::Hashed(hash) => (hash.into(), false),
            Password::None | Password::Plain(_) => (Bytes::new(), true),
        };
        let options = Some(authpb::UserAddOptions { no_password });
        let record = authpb::User { name: name.clone().into(), password, roles, options };
        users.put(name.as_bytes(), &record.encode_to_vec())?;
    }
    Ok(users.finish()?)
}
