//! What `onefold doctor` asks.

use onefold_admin::doctor::{Facts, GetFacts, GetSupportBundle, SupportBundle};
use onefold_admin::{GetStatusDetails, StatusDetails};
use onefold_types::NodeId;

use crate::{Client, ClientError};

impl Client {
    /// What [`judge`](onefold_admin::doctor::judge) needs, as the first node gathers it that answers.
    ///
    /// # Errors
    /// When no node answers, or that node is of an older release.
    pub async fn facts(&self) -> Result<Facts, ClientError> {
        self.ask::<GetFacts>(&()).await
    }

    /// A node's settings, metrics and recent log, without secrets.
    ///
    /// # Errors
    /// When that node does not answer, or who asks is no administrator.
    pub async fn support_bundle(&self, node: NodeId) -> Result<SupportBundle, ClientError> {
        self.ask::<GetSupportBundle>(&node).await
    }

    /// The former name of [`support_bundle`](Self::support_bundle).
    ///
    /// # Errors
    /// As for that.
    #[deprecated(since = "0.3.0", note = "use `support_bundle`")]
    pub async fn dossier(&self, node: NodeId) -> Result<SupportBundle, ClientError> {
        self.support_bundle(node).await
    }

    /// The background workers of every node, whether the cluster was forced, and what has no owner.
    ///
    /// # Errors
    /// When no node answers, or that node runs 0.2.0 or earlier.
    pub async fn status_details(&self) -> Result<StatusDetails, ClientError> {
        self.ask::<GetStatusDetails>(&()).await
    }
}
