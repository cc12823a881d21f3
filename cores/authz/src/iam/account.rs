//! Accounts, which own buckets, objects and access keys.

use alloc::borrow::{Cow, ToOwned};
use alloc::format;
use alloc::string::String;

use sha2::{Digest as _, Sha256};

/// The account of whatever no other one has.
const FIRST: &str = "onefold";
pub(crate) static FIRST_ACCOUNT: Account = Account(Cow::Borrowed(FIRST));
/// Fewer than a canonical id has, so that no account has the name of another one's.
const NAME_CHARS: core::ops::RangeInclusive<usize> = 3..=63;
const ID_CHARS: usize = 64;

/// An account. Its name is also its number where S3 has one: in the names of principals and in
/// `x-amz-expected-bucket-owner`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Account(Cow<'static, str>);

/// A name that no account can have.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} cannot be an account: it needs 3 to 63 letters, digits, - or _")]
pub struct InvalidAccount(String);

impl Account {
    /// The account with this name.
    ///
    /// # Errors
    /// [`InvalidAccount`] for what is no name.
    pub fn named(name: &str) -> Result<Self, InvalidAccount> {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
        match NAME_CHARS.contains(&name.len()) && name.chars().all(is_plain) {
            true => Ok(Self(name.to_owned().into())),
            false => Err(InvalidAccount(name.to_owned())),
        }
    }

    /// Its name.
    pub fn name(&self) -> &str {
        &self.0
    }

    /// Whether it has what no other account has.
    pub fn is_first(&self) -> bool {
        self.0 == FIRST
    }

    /// Its canonical user id, by which access control lists name it: 64 hexadecimal digits that follow
    /// from the name. The first account's is its name.
    pub fn canonical_id(&self) -> String {
        if self.is_first() {
            return FIRST.to_owned();
        }
        let digest = Sha256::digest(format!("onefold account {}", self.0));
        digest.iter().map(|byte| format!("{byte:02x}")).collect()
    }

    /// Whether a request that says `text` means this account.
    pub fn has_name_or_id(&self, text: &str) -> bool {
        text == self.name() || text.len() == ID_CHARS && text == self.canonical_id()
    }
}

impl Default for Account {
    /// The first account.
    fn default() -> Self {
        FIRST_ACCOUNT.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_account_is_known_by_its_name_and_its_id() {
        let anna = Account::named("anna").unwrap();
        let id = anna.canonical_id();
        assert!(id.len() == 64 && id.bytes().all(|byte| byte.is_ascii_hexdigit()), "{id}");
        assert!(
            anna.has_name_or_id("anna") && anna.has_name_or_id(&id) && !anna.has_name_or_id("otto")
        );
        assert_eq!(Account::default().canonical_id(), "onefold");
        for name in ["ab", "a b c", "anna:root", "ännchen", &"x".repeat(64)] {
            assert!(Account::named(name).is_err(), "{name}");
        }
    }
}
