//! The webhooks to which buckets may send their events. All of this is for administrators.

use onefold_admin::{
    AddWebhook, EventSkip, ListWebhooks, RemoveWebhook, SkipEvents, Webhook, WebhookList,
};
use onefold_types::tagged::Tagged;

use crate::{Client, ClientError};

impl Client {
    /// Adds a webhook. Nothing is sent to it until a bucket names it.
    ///
    /// # Errors
    /// When it is malformed, another one has its name and may not be replaced, or the cluster's level is below 4.
    pub async fn add_webhook(
        &self,
        webhook: &Webhook,
        may_replace: bool,
    ) -> Result<(), ClientError> {
        self.ask::<AddWebhook>(&(Tagged::new(webhook), may_replace)).await
    }

    /// All webhooks, by name. Their tokens are empty.
    ///
    /// # Errors
    /// When no node answers.
    pub async fn webhooks(&self) -> Result<Vec<Webhook>, ClientError> {
        Ok(self.ask_tagged::<ListWebhooks, WebhookList>(&()).await?.webhooks)
    }

    /// Removes a webhook, and says whether there was one. The events of buckets that still name it wait.
    ///
    /// # Errors
    /// When no node answers.
    pub async fn remove_webhook(&self, name: &str) -> Result<bool, ClientError> {
        self.ask::<RemoveWebhook>(&name.to_owned()).await
    }

    /// Gives up events that wait for a webhook. Its receiver is told of the gap.
    ///
    /// # Errors
    /// When there are none, the bucket has no leader, or the answer is lost: a repetition would skip a second event.
    pub async fn skip_events(&self, skip: &EventSkip) -> Result<(), ClientError> {
        self.ask_once::<SkipEvents>(&Tagged::new(skip)).await
    }
}
