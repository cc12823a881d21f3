//! Policies: who may do what with buckets and their objects ("Policies and permissions in Amazon S3").
//!
//! A bucket has one that speaks of everybody; an access key may have one that speaks of itself. What a
//! policy says and we do not understand is refused when it is set, never ignored.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::Action;
use super::conditions::Condition;
use super::facts::{ESCAPE, Facts, KEYS_OF_LEVEL_4, LITERALS};

/// Most bytes of a policy (S3's bound).
pub(super) const POLICY_BYTES_MAX: usize = 20 << 10;
/// What every name of a bucket or object begins with.
pub(super) const ARN: &str = "arn:aws:s3:::";

/// Why a policy cannot be set.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct PolicyError(pub(super) String);

/// Checks a policy that an access key is to have: a document as for IAM, without principals.
///
/// # Errors
/// [`PolicyError`] with what is not understood.
pub fn check_key_policy(text: &str) -> Result<(), PolicyError> {
    Policy::of_key(text).map(drop)
}

/// A policy that was understood.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Policy(pub(super) Vec<Statement>);

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Statement {
    pub(super) allows: bool,
    /// `None` in the policy of a key, which speaks of that key.
    pub(super) principals: Option<Listed<Principal>>,
    pub(super) actions: Listed<String>,
    pub(super) resources: Listed<String>,
    pub(super) conditions: Vec<Condition>,
    pub(super) leniency: Leniency,
}

/// What a statement has that MinIO takes, and that is refused in the policy of a bucket.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Leniency {
    /// Actions that it allows, and that have no effect here.
    pub(super) idle_actions: Vec<String>,
    /// Whether it takes `BUCKET/*` to mean the bucket.
    pub(super) is_widened: bool,
}

/// What a statement is about, or what it is not about.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Listed<T> {
    pub(super) items: Vec<T>,
    pub(super) is_exception: bool,
}

impl<T> Listed<T> {
    pub(super) fn has(&self, is_meant: impl FnMut(&T) -> bool) -> bool {
        self.items.iter().any(is_meant) != self.is_exception
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Principal {
    /// With and without a key.
    Everybody,
    /// Every key of an account, by the account's name or canonical id.
    Account(String),
    /// The holder of an access key of an account.
    Key { account: String, access_key: String },
}

/// What a policy says of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Allowed,
    /// Nothing; somebody else may allow it.
    Silent,
    /// Whatever others say.
    Denied,
}

impl Policy {
    /// Why one that [needs level 3](Self::needs_level_3) is refused before.
    pub const NEEDS_LEVEL_3: &str = "nodes of the release before cannot read conditions on tags and sets; when all \
        are upgraded, run `onefold upgrade finish`";

    /// Why one that [needs level 4](Self::needs_level_4) is refused before.
    pub const NEEDS_LEVEL_4: &str = "nodes of the release before cannot read MinIO's actions, or conditions on \
        locks and on the age of signatures; when all are upgraded, run `onefold upgrade finish`";

    /// Why one that [needs level 5](Self::needs_level_5) is refused before.
    pub const NEEDS_LEVEL_5: &str = "nodes of the release before cannot read ${*}, ${?}, ${$}, or a principal with \
        other signs than letters, digits, - and _; when all are upgraded, run `onefold upgrade finish`";

    /// What it says of an action on a bucket or an object, and the index of the statement that says so.
    pub(crate) fn judge(
        &self,
        action: Action,
        resource: &Resource<'_>,
        facts: &Facts<'_>,
    ) -> (Verdict, Option<usize>) {
        let arn = resource.arn();
        self.verdict(action, facts, |statement| {
            if resource.bucket.is_empty() && statement.only_lists_buckets() {
                return true;
            }
            statement.resources.has(|pattern| {
                facts.fill_in_pattern(pattern).is_some_and(|pattern| fits(&pattern, &arn))
            })
        })
    }

    /// The same of all keys that begin with that of `resource`: one statement has to allow them all, and
    /// one that may deny any denies.
    pub(crate) fn judge_below(
        &self,
        action: Action,
        resource: &Resource<'_>,
        facts: &Facts<'_>,
    ) -> (Verdict, Option<usize>) {
        let start = resource.arn();
        self.verdict(action, facts, |Statement { allows, resources, .. }| {
            let test = if *allows == resources.is_exception { fits_some } else { fits_all };
            resources.has(|pattern| {
                facts.fill_in_pattern(pattern).is_some_and(|pattern| test(&pattern, &start))
            })
        })
    }

    fn verdict(
        &self,
        action: Action,
        facts: &Facts<'_>,
        is_about: impl Fn(&Statement) -> bool,
    ) -> (Verdict, Option<usize>) {
        let mut verdict = (Verdict::Silent, None);
        for (index, statement) in self.0.iter().enumerate() {
            if !is_about(statement) || !statement.speaks_of(action, facts) {
                continue;
            }
            if !statement.allows {
                return (Verdict::Denied, Some(index));
            }
            verdict = (Verdict::Allowed, verdict.1.or(Some(index)));
        }
        verdict
    }

    /// Whether a statement allows the action on anything.
    pub(crate) fn allows_somewhere(&self, action: Action) -> bool {
        self.0.iter().any(|statement| statement.allows && statement.actions.has_action(action))
    }

    /// Whether it has a condition on tags.
    pub fn tests_tags(&self) -> bool {
        self.conditions().any(|condition| condition.tag.is_some())
    }

    /// Whether it has conditions on tags or sets, which nodes of 0.2.0 take for damage.
    pub fn needs_level_3(&self) -> bool {
        self.tests_tags() || self.conditions().any(|condition| condition.quantifier.is_some())
    }

    /// Whether it has actions or conditions that nodes up to 0.3.0 take for damage.
    pub fn needs_level_4(&self) -> bool {
        self.0.iter().any(|statement| statement.leniency != Leniency::default())
            || KEYS_OF_LEVEL_4.iter().any(|key| self.tests_key(key))
    }

    /// Whether it has variables or principals that nodes up to 0.4.0 take for damage.
    pub fn needs_level_5(&self) -> bool {
        let resources = self.0.iter().flat_map(|statement| &statement.resources.items);
        let mut texts =
            resources.map(String::as_str).chain(self.conditions().flat_map(Condition::texts));
        let is_new = |principal: &Principal| matches!(principal, Principal::Key { access_key, .. } if !is_plain(access_key));
        texts.any(|text| LITERALS.iter().any(|(variable, _)| text.contains(variable)))
            || self.principals().any(is_new)
    }

    fn principals(&self) -> impl Iterator<Item = &Principal> {
        let listed = self.0.iter().filter_map(|statement| statement.principals.as_ref());
        listed.flat_map(|listed| &listed.items)
    }

    /// Whether it has a condition on this key, given in lower case.
    pub fn tests_key(&self, key: &str) -> bool {
        self.conditions().any(|condition| condition.key == key)
    }

    /// The actions that it allows and that have no effect here, as it spells them.
    pub fn idle_actions(&self) -> impl Iterator<Item = &str> {
        self.0.iter().flat_map(|statement| &statement.leniency.idle_actions).map(String::as_str)
    }

    fn conditions(&self) -> impl Iterator<Item = &Condition> {
        self.0.iter().flat_map(|statement| &statement.conditions)
    }

    /// The accounts that it names, by their names or canonical ids.
    pub fn accounts(&self) -> impl Iterator<Item = &str> {
        self.principals().filter_map(|principal| match principal {
            Principal::Everybody => None,
            Principal::Account(account) | Principal::Key { account, .. } => Some(account.as_str()),
        })
    }

    /// Whether it lets anybody in who is not narrowed down by where or who he is ("The meaning of
    /// public", S3 user guide).
    pub fn is_public(&self) -> bool {
        self.0.iter().any(|statement| {
            let is_for_all = statement
                .principals
                .as_ref()
                .is_some_and(|listed| listed.has(|principal| *principal == Principal::Everybody));
            statement.allows
                && is_for_all
                && !statement.conditions.iter().any(Condition::narrows_down)
        })
    }
}

impl Listed<String> {
    pub(super) fn has_action(&self, action: Action) -> bool {
        let name = action.name().to_ascii_lowercase();
        self.has(|pattern| fits(pattern, &name))
    }
}

impl Statement {
    fn speaks_of(&self, action: Action, facts: &Facts<'_>) -> bool {
        self.principals.as_ref().is_none_or(|listed| {
            listed.has(|principal| match (principal, facts.requester()) {
                (Principal::Everybody, _) => true,
                // Who is allowed something because he is of the bucket's account needs it from his key.
                (Principal::Account(wanted), Some((account, _))) => {
                    account.has_name_or_id(wanted) && !(self.allows && facts.is_of_owner())
                }
                (Principal::Key { account: wanted, access_key }, Some((account, key))) => {
                    wanted == account.name() && access_key == key
                }
                (_, None) => false,
            })
        }) && self.actions.has_action(action)
            && self.conditions.iter().all(|condition| {
                if facts.attributes.is_best_case {
                    return self.allows;
                }
                condition.holds(action, facts).unwrap_or(!self.allows)
            })
    }
}

/// What an action is done to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Resource<'a> {
    /// Empty where it is about all buckets.
    pub bucket: &'a str,
    /// `None` where it is about the bucket itself.
    pub key: Option<&'a str>,
}

impl Resource<'_> {
    /// Its name in policies.
    pub fn arn(&self) -> String {
        match (self.bucket, self.key) {
            ("", _) => format!("{ARN}*"),
            (bucket, None) => format!("{ARN}{bucket}"),
            (bucket, Some(key)) => format!("{ARN}{bucket}/{key}"),
        }
    }
}

/// One element of a pattern.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Element {
    /// `*`.
    Anything,
    /// `?`.
    AnySign,
    Sign(char),
}

impl Element {
    fn takes(self, sign: char) -> bool {
        self == Self::AnySign || self == Self::Sign(sign)
    }
}

fn elements(pattern: &str) -> impl Iterator<Item = Element> + Clone {
    let mut signs = pattern.chars();
    core::iter::from_fn(move || {
        Some(match signs.next()? {
            '*' => Element::Anything,
            '?' => Element::AnySign,
            ESCAPE => Element::Sign(signs.next().unwrap_or(ESCAPE)),
            sign => Element::Sign(sign),
        })
    })
}

/// Whether a pattern fits a text: `*` stands for anything, `?` for one sign.
pub(super) fn fits(pattern: &str, text: &str) -> bool {
    let (mut pattern, mut text) = (elements(pattern), text.chars());
    // Where to go on when it does not: behind the last star, which takes one sign more.
    let mut retry = None;
    loop {
        let before = text.clone();
        match (pattern.next(), text.next()) {
            (Some(Element::Anything), _) => {
                text = before;
                retry = Some((pattern.clone(), text.clone()));
            }
            (None, None) => return true,
            (Some(wanted), Some(sign)) if wanted.takes(sign) => {}
            _ => {
                let Some((behind_star, rest)) = &mut retry else { return false };
                if rest.next().is_none() {
                    return false;
                }
                (pattern, text) = (behind_star.clone(), rest.clone());
            }
        }
    }
}

/// Whether a pattern fits every text that begins so.
fn fits_all(pattern: &str, start: &str) -> bool {
    elements(pattern).last() == Some(Element::Anything) && fits(pattern, start)
}

/// Whether it fits any.
pub(super) fn fits_some(pattern: &str, start: &str) -> bool {
    let mut pattern = elements(pattern);
    for sign in start.chars() {
        match pattern.next() {
            Some(Element::Anything) => break,
            Some(wanted) if wanted.takes(sign) => {}
            _ => return false,
        }
    }
    true
}

/// Whether releases up to 0.4.0 take a name in a principal.
pub(super) fn is_plain(name: &str) -> bool {
    !name.is_empty() && name.chars().all(|sign| sign.is_ascii_alphanumeric() || "-_".contains(sign))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The verdict on an action of a key, or of somebody without one.
    fn judge(statements: &str, key: Option<&str>, action: &str, resource: &str) -> Verdict {
        let text = format!(r#"{{"Version":"2012-10-17","Statement":[{statements}]}}"#);
        let policy = Policy::of_bucket(&text, "b").unwrap();
        let (bucket, object) =
            resource.split_once('/').map_or((resource, None), |(b, k)| (b, Some(k)));
        let facts = Facts::of_key(key);
        policy.judge(Action::named(action).unwrap(), &Resource { bucket, key: object }, &facts).0
    }

    #[test]
    fn stars_and_question_marks_stand_for_signs() {
        for (pattern, text) in
            [("*", ""), ("a*", "a"), ("a*c", "abcbc"), ("?b?", "äbc"), ("**", "x")]
        {
            assert!(fits(pattern, text), "{pattern} {text}");
        }
        for (pattern, text) in [("", "a"), ("a*c", "ab"), ("?", ""), ("a", "ab"), ("*a?", "a")] {
            assert!(!fits(pattern, text), "{pattern} {text}");
        }
    }

    #[test]
    fn a_denial_outweighs_every_permission() {
        let statements = r#"
            {"Effect":"Allow","Principal":"*","Action":"s3:Get*","Resource":"arn:aws:s3:::b/*"},
            {"Effect":"Deny","Principal":{"AWS":"*"},"Action":"s3:getobject",
             "Resource":"arn:aws:s3:::b/secret/*"}"#;
        assert_eq!(judge(statements, None, "GetObject", "b/a"), Verdict::Allowed);
        assert_eq!(judge(statements, Some("k"), "GetObject", "b/secret/a"), Verdict::Denied);
        assert_eq!(judge(statements, None, "PutObject", "b/a"), Verdict::Silent);
        assert_eq!(judge(statements, None, "GetBucketAcl", "b"), Verdict::Silent);
    }

    #[test]
    fn principals_are_keys_of_the_cluster() {
        let of = |effect: &str, principal: &str| {
            format!(
                r#"{{"Effect":"{effect}","{principal},"Action":"s3:*",
                "Resource":["arn:aws:s3:::b","arn:aws:s3:::b/*"]}}"#
            )
        };
        let anna = of("Allow", r#"Principal":{"AWS":["arn:aws:iam::onefold:user/anna"]}"#);
        assert_eq!(judge(&anna, Some("anna"), "GetObject", "b/a"), Verdict::Allowed);
        assert_eq!(judge(&anna, Some("otto"), "GetObject", "b/a"), Verdict::Silent);
        assert_eq!(judge(&anna, None, "GetObject", "b/a"), Verdict::Silent);
        let others = of("Deny", r#"NotPrincipal":{"AWS":"arn:aws:iam::onefold:user/anna"}"#);
        assert_eq!(judge(&others, Some("anna"), "ListBucket", "b"), Verdict::Silent);
        assert_eq!(judge(&others, Some("otto"), "ListBucket", "b"), Verdict::Denied);
        let cluster = r#"Principal":{"AWS":"arn:aws:iam::onefold:root"}"#;
        assert_eq!(judge(&of("Allow", cluster), Some("otto"), "ListBucket", "b"), Verdict::Silent);
        assert_eq!(judge(&of("Deny", cluster), Some("otto"), "ListBucket", "b"), Verdict::Denied);
        assert_eq!(judge(&of("Deny", cluster), None, "ListBucket", "b"), Verdict::Silent);
    }

    #[test]
    fn a_resource_may_depend_on_who_asks() {
        let home = r#"{"Effect":"Allow","Principal":"*","NotAction":"s3:Delete*",
            "Resource":"arn:aws:s3:::b/home/${aws:username}/*"}"#;
        assert_eq!(judge(home, Some("anna"), "PutObject", "b/home/anna/a"), Verdict::Allowed);
        assert_eq!(judge(home, Some("anna"), "DeleteObject", "b/home/anna/a"), Verdict::Silent);
        assert_eq!(judge(home, Some("otto"), "PutObject", "b/home/anna/a"), Verdict::Silent);
        assert_eq!(judge(home, None, "PutObject", "b/home//a"), Verdict::Silent);
    }

    #[test]
    fn a_name_stays_text_in_a_resource_and_in_a_principal() {
        let home = r#"{"Effect":"Allow","Principal":"*","Action":"s3:GetObject",
            "Resource":["arn:aws:s3:::b/home/${aws:username}/*","arn:aws:s3:::b/${*}${?}${$}"]}"#;
        for (name, resource, is_allowed) in [
            ("*", "b/home/anna/a", false),
            ("ann?", "b/home/anna/a", false),
            ("ann?", "b/home/ann?/a", true),
            ("anna/a", "b/home/anna/a/b", false),
            ("anna/a", "b/home/anna%2Fa/b", true),
            ("anna%2Fa", "b/home/anna%2Fa/b", false),
            ("${*}", "b/home/${*}/a", true),
            ("anna", "b/*?$", true),
            ("anna", "b/ab$", false),
        ] {
            let verdict = judge(home, Some(name), "GetObject", resource);
            assert_eq!(verdict == Verdict::Allowed, is_allowed, "{name} {resource}");
        }
        let one = r#"{"Effect":"Allow","Principal":{"AWS":"arn:aws:iam::onefold:user/o'näme@example.com"},
            "Action":"s3:GetObject","Resource":"arn:aws:s3:::b/*"}"#;
        assert_eq!(judge(one, Some("o'näme@example.com"), "GetObject", "b/a"), Verdict::Allowed);
    }
}
