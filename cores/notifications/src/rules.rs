//! A bucket's notification configuration, as `docs/formats/notifications.md` describes it.

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;

use onefold_files_api::journal::FileChange;
use onefold_files_api::limits::KEY_BYTES_MAX;
use onefold_types::tagged::Record;
use serde::{Deserialize, Serialize};

use crate::events::{Dialect, Event, Filter, Support};

const NOTIFICATION_RULES_MAX: usize = 100;
/// Each has a task on the bucket's leader.
const BUCKET_WEBHOOKS_MAX: usize = 16;
/// Every record repeats the id.
const ID_BYTES_MAX: usize = 255;
/// More than there are names. Every change is compared with each.
const RULE_EVENTS_MAX: usize = 32;

/// Why a configuration is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say it")]
pub enum InvalidRules {
    #[error(
        "{0:?} is not the ARN of a webhook; write arn:minio:sqs::NAME:webhook or arn:aws:sqs:REGION:ACCOUNT:NAME"
    )]
    Arn(String),
    #[error("there is no event {0:?}; write it like s3:ObjectCreated:* or s3:ObjectRemoved:Delete")]
    UnknownEvent(String),
    #[error("Onefold never sends the event {0:?}; leave it out (with mc: --event put,delete)")]
    NeverSent(String),
    #[error("a rule needs an event, such as s3:ObjectCreated:*")]
    NoEvent,
    #[error("a prefix or suffix has no wildcards; leave out the *")]
    Wildcard,
    #[error("two rules have the id {0:?}; give each its own")]
    RepeatedId(String),
    #[error("there can be at most {1} {0}")]
    TooMany(&'static str, usize),
}

fn at_most(count: usize, most: usize, what: &'static str) -> Result<(), InvalidRules> {
    if count > most { Err(InvalidRules::TooMany(what, most)) } else { Ok(()) }
}

/// One `QueueConfiguration`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Rule {
    /// May be empty.
    pub id: String,
    /// As the user wrote it.
    pub arn: String,
    /// The name in that ARN. The namespace reads this field too.
    pub webhook: String,
    /// What the webhook gets.
    pub filter: Filter,
}

impl Rule {
    /// A rule without events. Region and account of the ARN mean nothing here.
    ///
    /// # Errors
    /// [`InvalidRules::Arn`].
    pub fn for_arn(arn: &str) -> Result<Self, InvalidRules> {
        let parts: Vec<&str> = arn.splitn(7, ':').collect();
        let (dialect, webhook) = match parts[..] {
            ["arn", "minio", "sqs", _, name, "webhook"] => (Dialect::Minio, name),
            ["arn", "aws", "sqs", _, _, name] => (Dialect::Aws, name),
            _ => return Err(InvalidRules::Arn(arn.into())),
        };
        let filter = Filter { dialect, ..Filter::default() };
        Ok(Self { id: String::new(), arn: arn.into(), webhook: webhook.into(), filter })
    }

    fn check(&self) -> Result<(), InvalidRules> {
        let Filter { dialect, events, prefix, suffix, .. } = &self.filter;
        at_most(self.id.len().max(self.arn.len()), ID_BYTES_MAX, "bytes in an id or an ARN")?;
        at_most(prefix.len().max(suffix.len()), KEY_BYTES_MAX, "bytes in a prefix or suffix")?;
        at_most(events.len(), RULE_EVENTS_MAX, "events in a rule")?;
        if events.is_empty() {
            return Err(InvalidRules::NoEvent);
        }
        if self.filter.has_wildcard() {
            return Err(InvalidRules::Wildcard);
        }
        for event in events {
            match dialect.support(event) {
                Support::Sent => {}
                Support::NeverSent => return Err(InvalidRules::NeverSent(event.clone())),
                Support::Unknown => return Err(InvalidRules::UnknownEvent(event.clone())),
            }
        }
        Ok(())
    }
}

/// All rules of a bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Rules {
    rules: Vec<Rule>,
}

impl Record for Rules {
    const NAME: &'static str = "the bucket's notification configuration";
}

impl Rules {
    /// Checks the rules. They may overlap.
    ///
    /// # Errors
    /// The first fault.
    pub fn new(rules: Vec<Rule>) -> Result<Self, InvalidRules> {
        at_most(rules.len(), NOTIFICATION_RULES_MAX, "rules")?;
        let mut ids = BTreeSet::new();
        for rule in &rules {
            rule.check()?;
            if !rule.id.is_empty() && !ids.insert(&rule.id) {
                return Err(InvalidRules::RepeatedId(rule.id.clone()));
            }
        }
        let checked = Self { rules };
        at_most(checked.webhooks().len(), BUCKET_WEBHOOKS_MAX, "webhooks for a bucket")?;
        Ok(checked)
    }

    /// In the user's order.
    pub fn all(&self) -> &[Rule] {
        &self.rules
    }

    /// The webhooks that they name.
    pub fn webhooks(&self) -> BTreeSet<&str> {
        self.rules.iter().map(|rule| rule.webhook.as_str()).collect()
    }

    /// Only those for one webhook.
    #[must_use]
    pub fn for_webhook(mut self, webhook: &str) -> Self {
        self.rules.retain(|rule| rule.webhook == webhook);
        self
    }

    /// The event of the first rule that wants the change.
    pub(crate) fn select(&self, change: &FileChange) -> Option<Event> {
        self.rules.iter().find_map(|rule| {
            let event = rule.filter.select(change)?;
            Some(Event { rule_id: rule.id.clone(), ..event })
        })
    }
}

#[cfg(test)]
mod tests {
    use onefold_types::tagged;

    use super::*;

    #[test]
    fn the_stored_form_stays() {
        let stored = b"\xd9\xd9\xf7\x80\xa1erules\x81\xa4bidaicarnoarn:aws:sqs:::wgwebhookaw\
                       ffilter\xa4gdialectcAwsfevents\x81aefprefixapfsuffixas";
        let mut rule = Rule::for_arn("arn:aws:sqs:::w").unwrap();
        rule.id = "i".into();
        rule.filter.events.push("e".into());
        rule.filter.prefix = "p".into();
        rule.filter.suffix = "s".into();
        assert_eq!(tagged::decode::<Rules>(stored).unwrap().all(), [rule]);
    }
}
