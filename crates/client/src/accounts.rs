//! The limits of S3 accounts, and what these use.

use onefold_admin::{
    AccountLimitChanges, AccountLimits, GetAccountUsage, SetAccountLimits, UsageByAccount,
};

use crate::{Client, ClientError};

impl Client {
    /// Changes some limits of an account, and answers all that it has then. Only administrators may.
    ///
    /// # Errors
    /// When there is no such account, a rate is 0, the cluster's level is below 4, or no node answers.
    pub async fn limit_account(
        &self,
        account: &str,
        changes: AccountLimitChanges,
    ) -> Result<AccountLimits, ClientError> {
        self.ask_tagged::<SetAccountLimits, _>(&(account.to_owned(), changes)).await
    }

    /// What each account stores, has asked of the S3 ports, and may use.
    ///
    /// # Errors
    /// When the user may not read all buckets, the cluster's level is below 4, or a group of the namespace does not
    /// answer.
    pub async fn account_usage(&self) -> Result<UsageByAccount, ClientError> {
        self.ask_tagged::<GetAccountUsage, _>(&()).await
    }
}
