//! The ledgers in which the groups of the namespace count the accounts that have a quota.

use std::collections::BTreeMap;

use onefold_files_namespace::{AllLedgers, Ledgers, Lookup, Query, ROOT};
use onefold_types::{Feature, GroupId};

use super::LocalFiles;
use crate::api::{FilesError, Quota};

/// What the groups that a node leads know of quotas. When it changes, the other groups may have to be told.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct LedLedgers {
    ledgers: AllLedgers,
    /// On the root's leader: the other groups. What one that is given up has held counts no more.
    others: Vec<GroupId>,
}

impl LedLedgers {
    /// Whether the node leads any group.
    pub fn leads_any(&self) -> bool {
        !self.ledgers.by_group.is_empty()
    }

    /// Those of the root, if the node leads it.
    pub fn of_root(&self) -> Option<&Ledgers> {
        self.ledgers.by_group.get(&ROOT)
    }

    /// Whether each of the groups has these quotas and no others.
    pub fn have(&self, quotas: &BTreeMap<String, Quota>) -> bool {
        self.ledgers.have(quotas)
    }
}

impl LocalFiles {
    /// The ledgers of the groups that this node leads. No other node is asked.
    ///
    /// # Errors
    /// When the table cannot be read.
    pub fn led_ledgers(&self) -> Result<LedLedgers, FilesError> {
        let mut led = LedLedgers::default();
        for (access, replica) in self.groups().led() {
            let view = replica.view();
            led.ledgers.by_group.insert(access.id(), Query(&view).ledgers()?);
            if access.id() == ROOT {
                led.others = Query(&view).groups()?.iter().map(|other| other.group).collect();
            }
        }
        Ok(led)
    }

    /// The ledgers of the root, which is told what the other groups hold.
    ///
    /// # Errors
    /// When the root does not answer, or the cluster's level is too low.
    pub async fn ledgers(&self) -> Result<Ledgers, FilesError> {
        self.groups().require(Feature::AccountLimits, "counting an account").await?;
        self.commands.router().read(ROOT, Lookup::Ledgers).await
    }

    /// The ledgers of all groups that answer.
    ///
    /// # Errors
    /// When the root does not answer, or the cluster's level is too low.
    pub async fn all_ledgers(&self) -> Result<AllLedgers, FilesError> {
        self.groups().require(Feature::AccountLimits, "the quota of an account").await?;
        self.commands.router().all_ledgers().await
    }

    /// Divides these quotas, by account, between the groups. They must have been read after `known`.
    ///
    /// # Errors
    /// When a group does not answer.
    pub async fn update_ledgers(
        &self,
        known: &AllLedgers,
        quotas: &BTreeMap<String, Quota>,
    ) -> Result<(), FilesError> {
        self.commands.router().update_ledgers(known, quotas).await
    }
}
