//! What was taken away, and so must not come back (`docs/decisions/0114-revocation-list.md`).
//!
//! Deleting a record ends access only until something makes the record again. So each command that takes access away
//! also adds a [`Revocation`], which is never changed. All that can create, import or restore asks the list of them.

use alloc::borrow::ToOwned;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::narrowing::Narrowing;
use crate::{LoginId, Revocations, Role};

/// Every node has all revocations in memory. Beyond this count the oldest give way, first those of access keys.
pub const REVOCATIONS_MAX: usize = 10_000;

/// What one command has taken away. Its JSON is a stored format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Revocation {
    /// When, in seconds since 1970. Tokens of providers are compared with it.
    pub at_s: u64,
    /// What.
    pub revoked: Vec<Revoked>,
}

impl Revocation {
    /// The name of its record, by which the oldest sort first. The number keeps those of one second apart.
    pub fn record_name(&self, random: u64) -> String {
        format!("{:012}-{random:016x}", self.at_s)
    }
}

/// One kind of access that has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Revoked {
    /// A user who was removed.
    User {
        /// The number of its record.
        number: u64,
    },
    /// Certificates that a removed user's record had revoked. Those of another CA are valid without a record.
    Logins {
        /// Their ids.
        ids: BTreeSet<LoginId>,
    },
    /// The secret of an access key, and the temporary keys that came from it.
    AccessKey {
        /// The access key.
        name: String,
        /// The number that it got with this secret; 0 from releases up to 0.4.0.
        number: u64,
        /// The [`digest`] of both.
        digest: String,
    },
    /// The earlier tokens of any provider that would act as a user of this name.
    Tokens {
        /// The name.
        user: String,
    },
    /// The earlier tokens of one person, under whatever name.
    Person {
        /// The provider.
        provider: String,
        /// The claim `sub`.
        subject: String,
    },
    /// The earlier sign-ins and tokens of all people of a provider.
    SignIns {
        /// The provider.
        provider: String,
    },
    /// The earlier tokens and temporary keys of bound subjects.
    Binding {
        /// The provider.
        provider: String,
        /// A subject, or `PREFIX*`.
        pattern: String,
        /// The more specific patterns that stay bound.
        spared: Vec<String>,
    },
    /// A named key of SSE-KMS that was removed.
    NamedKey {
        /// Its name.
        name: String,
        /// The ids of its versions, which no later key of that name has.
        #[serde(default)]
        versions: Vec<String>,
    },
    /// A user's policy, by itself or with the user.
    UserRights {
        /// The name.
        user: String,
    },
    /// A group's policy or some of its members, by themselves or with the group.
    GroupRights {
        /// The name.
        group: String,
    },
    /// What a record of the system keyspace allowed before it was narrowed or removed. Another site may still have it.
    /// It stands alone in its revocation.
    Record {
        /// The record's key.
        key: String,
        /// What has changed; nothing if the record was removed, or is that of a named key.
        #[serde(default)]
        parts: Vec<Narrowing>,
    },
    /// The issuer of a provider that was removed, or has another one now. Its earlier tokens stay refused under any name.
    Issuer {
        /// Its URL.
        issuer: String,
    },
    /// What an administrator's record is about to get. A standby that follows with that person's login hears no more.
    Amendment(Amendment),
    /// One of a later release.
    #[serde(other)]
    Unknown,
}

/// A user's role and revoked logins after a command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Amendment {
    /// The number of the user's record.
    pub number: u64,
    /// The role.
    pub role: Role,
    /// The logins that are void, and the count of the role's changes.
    pub revocations: Revocations,
}

impl Amendment {
    /// Changes the role and the revocations of a record, as far as it has nothing later.
    pub fn apply(&self, role: &mut Role, present: &mut Revocations) {
        let announced = &self.revocations;
        if announced.role_changes > present.role_changes {
            *role = self.role;
            present.role_changes = announced.role_changes;
        }
        if announced.generation >= present.generation {
            present.generation = announced.generation;
            present.logins.extend(&announced.logins);
        }
    }
}

/// Recognises an access key with a secret, without telling the secret.
pub fn digest(access_key: &str, secret_key: &str) -> String {
    let digest = Sha256::digest(format!("{access_key}:{secret_key}"));
    let first = digest.first_chunk().expect("a digest has more than 16 bytes");
    format!("{:032x}", u128::from_be_bytes(*first))
}

/// Whether a subject is the one that a binding names, or begins as its `PREFIX*` does.
pub fn fits_subject(pattern: &str, subject: &str) -> bool {
    pattern == subject || pattern.strip_suffix('*').is_some_and(|stem| subject.starts_with(stem))
}

/// When a credential was issued.
#[derive(Clone, Copy, Debug)]
pub enum Issued {
    /// By a provider, in this second since 1970.
    AtSecond(u64),
    /// By a node that knew the system keyspace up to this revision. No clock matters for these.
    AtRevision(u64),
}

/// When a revocation was made.
#[derive(Clone, Copy, Debug)]
struct Moment {
    at_s: u64,
    revision: u64,
}

impl Moment {
    fn ends(self, issued: Issued) -> bool {
        match issued {
            Issued::AtSecond(issued_s) => issued_s <= self.at_s,
            Issued::AtRevision(known) => known < self.revision,
        }
    }
}

#[derive(Debug)]
struct EndedKey {
    number: u64,
    digest: String,
    moment: Moment,
}

#[derive(Debug)]
struct EndedBinding {
    pattern: String,
    spared: Vec<String>,
    moment: Moment,
}

#[derive(Debug, Default)]
struct OfProvider {
    sign_ins_s: Option<u64>,
    people_s: BTreeMap<String, u64>,
    bindings: Vec<EndedBinding>,
}

/// All revocations of a cluster, ordered for the questions that are asked of them.
#[derive(Debug, Default)]
pub struct RevocationList {
    users: BTreeSet<u64>,
    logins: BTreeSet<LoginId>,
    access_keys: BTreeMap<String, Vec<EndedKey>>,
    tokens_s: BTreeMap<String, u64>,
    providers: BTreeMap<String, OfProvider>,
    named_keys: BTreeMap<String, Vec<String>>,
    narrowed_users: BTreeSet<String>,
    narrowed_groups: BTreeSet<String>,
    issuers_s: BTreeMap<String, u64>,
    amendments: BTreeMap<u64, Vec<Amendment>>,
}

impl RevocationList {
    /// Enters a revocation that the system keyspace has got at a revision.
    pub fn add(&mut self, Revocation { at_s, revoked }: Revocation, revision: u64) {
        let moment = Moment { at_s, revision };
        let raise = |latest_s: &mut u64| *latest_s = at_s.max(*latest_s);
        for one in revoked {
            match one {
                Revoked::User { number } => self.users.extend([number]),
                Revoked::Logins { ids } => self.logins.extend(ids),
                Revoked::AccessKey { name, number, digest } => {
                    let ended = EndedKey { number, digest, moment };
                    self.access_keys.entry(name).or_default().push(ended);
                }
                Revoked::Tokens { user } => raise(self.tokens_s.entry(user).or_default()),
                Revoked::Person { provider, subject } => {
                    raise(self.of_provider(provider).people_s.entry(subject).or_default());
                }
                Revoked::SignIns { provider } => {
                    raise(self.of_provider(provider).sign_ins_s.get_or_insert_default());
                }
                Revoked::Binding { provider, pattern, spared } => {
                    self.of_provider(provider).bindings.push(EndedBinding {
                        pattern,
                        spared,
                        moment,
                    });
                }
                Revoked::NamedKey { name, versions } => {
                    self.named_keys.entry(name).or_default().extend(versions);
                }
                Revoked::UserRights { user } => self.narrowed_users.extend([user]),
                Revoked::GroupRights { group } => self.narrowed_groups.extend([group]),
                Revoked::Issuer { issuer } => raise(self.issuers_s.entry(issuer).or_default()),
                Revoked::Amendment(amendment) => {
                    self.amendments.entry(amendment.number).or_default().push(amendment);
                }
                Revoked::Record { .. } | Revoked::Unknown => {}
            }
        }
    }

    fn of_provider(&mut self, name: String) -> &mut OfProvider {
        self.providers.entry(name).or_default()
    }

    /// Whether the user of this number was removed.
    pub fn has_user(&self, number: u64) -> bool {
        self.users.contains(&number)
    }

    /// What was announced for the user of this number.
    pub fn amendments_of(&self, number: u64) -> &[Amendment] {
        self.amendments.get(&number).map_or(&[], Vec::as_slice)
    }

    /// Whether a certificate was revoked before its user was removed.
    pub fn has_login(&self, id: LoginId) -> bool {
        self.logins.contains(&id)
    }

    /// Whether a named key of this name was ever removed.
    pub fn has_named_key(&self, name: &str) -> bool {
        self.named_keys.contains_key(name)
    }

    /// The named keys that were removed, each with the ids of its versions.
    pub fn named_keys(&self) -> &BTreeMap<String, Vec<String>> {
        &self.named_keys
    }

    /// Whether a user of this name has ever lost a policy, or was removed.
    pub fn has_rights_of_user(&self, name: &str) -> bool {
        self.narrowed_users.contains(name)
    }

    /// Whether a group of this name has ever lost a policy or a member, or was removed.
    pub fn has_rights_of_group(&self, name: &str) -> bool {
        self.narrowed_groups.contains(name)
    }

    /// The last second in which any token of an issuer was revoked. `providers` are those that have it now.
    pub fn last_of_issuer<'a>(
        &self,
        issuer: &str,
        providers: impl Iterator<Item = &'a str>,
    ) -> Option<u64> {
        let mut last_s = self.issuers_s.get(issuer).copied();
        for known in providers.filter_map(|name| self.providers.get(name)) {
            let bindings = known.bindings.iter().map(|binding| binding.moment.at_s);
            let all = bindings.chain(known.people_s.values().copied()).chain(known.sign_ins_s);
            last_s = last_s.max(all.max());
        }
        last_s
    }

    /// Whether an access key has had this secret, and has lost it. With a `number`, only that key counts, and no
    /// later one that an administrator has given the same secret.
    pub fn has_secret(&self, access_key: &str, secret_key: &str, number: Option<u64>) -> bool {
        let Some(ended) = self.access_keys.get(access_key) else { return false };
        let digest = digest(access_key, secret_key);
        let is_meant = |key: &EndedKey| number.is_none_or(|number| number == key.number);
        ended.iter().any(|key| key.digest == digest && is_meant(key))
    }

    /// Whether an access key has lost this secret since it got it.
    pub fn ends_secret(&self, access_key: &str, secret_key: &str, given: Issued) -> bool {
        let Some(ended) = self.access_keys.get(access_key) else { return false };
        let digest = digest(access_key, secret_key);
        ended.iter().any(|key| key.digest == digest && key.moment.ends(given))
    }

    /// Whether an access key has lost its secret since a temporary key came from it.
    pub fn ends_keys_from(&self, access_key: &str, issued: Issued) -> bool {
        self.access_keys.get(access_key).into_iter().flatten().any(|key| key.moment.ends(issued))
    }

    /// Whether a subject has lost its binding since its token or temporary key was issued.
    pub fn ends_binding(&self, provider: &str, subject: &str, issued: Issued) -> bool {
        let fits = |pattern: &String| fits_subject(pattern, subject);
        let mut ended = self.providers.get(provider).into_iter().flat_map(|known| &known.bindings);
        ended.any(|binding| {
            binding.moment.ends(issued)
                && fits(&binding.pattern)
                && !binding.spared.iter().any(fits)
        })
    }

    /// Whether a token or a sign-in of a person, from this second, has ended.
    pub fn ends_sign_in(&self, provider: &str, subject: &str, issued_s: u64) -> bool {
        let Some(known) = self.providers.get(provider) else { return false };
        Some(issued_s) <= known.sign_ins_s.max(known.people_s.get(subject).copied())
    }

    /// Whether a token from this second may no longer act as a user.
    pub fn ends_token_of(&self, user: &str, issued_s: u64) -> bool {
        self.tokens_s.get(user).is_some_and(|at_s| issued_s <= *at_s)
    }
}

impl Revoked {
    /// The narrowing or the removal of the record with this key.
    pub fn record(key: &str, parts: Vec<Narrowing>) -> Self {
        Self::Record { key: key.to_owned(), parts }
    }

    /// The end of an access key's secret.
    pub fn access_key(name: &str, secret_key: &str, number: u64) -> Self {
        Self::AccessKey { name: name.to_owned(), number, digest: digest(name, secret_key) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A list with records that were written in second 100, at revision 10.
    fn list(revoked: &str) -> RevocationList {
        let stored = format!(r#"{{"at_s":100,"revoked":[{revoked},{{"kind":"later","x":1}}]}}"#);
        let mut list = RevocationList::default();
        list.add(serde_json::from_str(&stored).unwrap(), 10);
        list
    }

    #[test]
    fn a_binding_ends_what_was_issued_before_for_the_subjects_that_lose_it() {
        let list = list(r#"{"kind":"binding","provider":"k8s","pattern":"a:*","spared":["a:b"]}"#);
        for (provider, subject, issued, has_ended) in [
            ("k8s", "a:x", Issued::AtSecond(100), true),
            ("k8s", "a:x", Issued::AtSecond(101), false),
            ("k8s", "a:x", Issued::AtRevision(9), true),
            ("k8s", "a:x", Issued::AtRevision(10), false),
            ("k8s", "a:b", Issued::AtSecond(1), false),
            ("k8s", "b", Issued::AtSecond(1), false),
            ("other", "a:x", Issued::AtSecond(1), false),
        ] {
            assert_eq!(
                list.ends_binding(provider, subject, issued),
                has_ended,
                "{subject} {issued:?}"
            );
        }
    }

    #[test]
    fn a_person_ends_alone_or_with_all_of_the_provider() {
        let one = list(r#"{"kind":"person","provider":"corp","subject":"17"}"#);
        assert!(one.ends_sign_in("corp", "17", 100));
        assert!(!one.ends_sign_in("corp", "17", 101) && !one.ends_sign_in("corp", "18", 0));
        let all = list(r#"{"kind":"sign_ins","provider":"corp"}"#);
        assert!(all.ends_sign_in("corp", "18", 100) && !all.ends_sign_in("corp", "18", 101));
    }

    #[test]
    fn a_secret_is_known_by_its_digest_and_a_key_also_by_its_number() {
        let stored = serde_json::to_string(&Revoked::access_key("app", "first secret", 7)).unwrap();
        assert!(!stored.contains("secret"), "{stored}");
        let list = list(&stored);
        assert!(list.has_secret("app", "first secret", None));
        assert!(list.has_secret("app", "first secret", Some(7)));
        assert!(!list.has_secret("app", "first secret", Some(8)));
        assert!(!list.has_secret("app", "second secret", None));
    }
}
