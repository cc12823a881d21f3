//! Tells every group the quotas of accounts, and what these hold in the other groups.

use alloc::collections::BTreeMap;
use alloc::string::String;

use futures_util::future::join_all;
use onefold_files_api::{FilesError, Quota};
use onefold_files_namespace::{Command, Ledgers, Lookup, ROOT, plan_ledgers};
use onefold_types::GroupId;

use super::Router;

impl Router<'_> {
    /// One round over all groups. It writes only to those whose ledgers are out of date. A group counts an account
    /// once it has its quota, so the others hear of that count in the next round.
    ///
    /// The cluster must have `Feature::AccountLimits`.
    ///
    /// # Errors
    /// When a group does not answer. The others have been told what is known.
    pub async fn update_ledgers(self, quotas: &BTreeMap<String, Quota>) -> Result<(), FilesError> {
        let mut groups = self.others().await?;
        groups.push(ROOT);
        let read = |group: GroupId| async move {
            (group, self.glance(group, self.read::<Ledgers>(group, Lookup::Ledgers)).await)
        };
        let mut answers = BTreeMap::new();
        let mut outcome = Ok(());
        for (group, answer) in join_all(groups.into_iter().map(read)).await {
            match answer {
                Ok(ledgers) => {
                    answers.insert(group, ledgers);
                }
                Err(error) => outcome = Err(error),
            }
        }
        let write = |(group, command): (GroupId, Command)| async move {
            self.glance(group, self.run_in(group, &command, None)).await
        };
        let commands = plan_ledgers(quotas, &answers, outcome.is_ok());
        for written in join_all(commands.into_iter().map(write)).await {
            written?;
        }
        outcome
    }
}
