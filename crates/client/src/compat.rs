//! The parts of the status as the releases up to 0.3.0 ask for them. [`Client::report`] has them all, and more.

use onefold_admin::doctor::{Facts, GetBriefFacts, GetFacts, SupportBundle};
use onefold_admin::{ClusterStatus, GetBriefStatus, GetStatusDetails, StatusDetails};
use onefold_types::NodeId;

use crate::{Client, ClientError, RemoteCode};

impl Client {
    /// What [`judge`](onefold_admin::doctor::judge) needs, as the first node gathers it that answers.
    ///
    /// # Errors
    /// When no node answers, or that node is of an older release.
    pub async fn facts(&self) -> Result<Facts, ClientError> {
        self.ask::<GetFacts>(&()).await
    }

    /// As [`Self::facts`], with the status of [`Self::brief_status`].
    ///
    /// # Errors
    /// As [`Self::facts`].
    pub async fn brief_facts(&self) -> Result<Facts, ClientError> {
        match self.ask::<GetBriefFacts>(&()).await {
            Err(ClientError::Call(error))
                if error.remote_code() == Some(RemoteCode::Unsupported) =>
            {
                self.facts().await
            }
            answer => answer,
        }
    }

    /// As [`Self::status`], but a node's `serving` may be empty, and its `client_ports` may have only those
    /// that are not open. With many keyspaces that is much less.
    ///
    /// # Errors
    /// When no node answers.
    pub async fn brief_status(&self) -> Result<ClusterStatus, ClientError> {
        match self.ask::<GetBriefStatus>(&()).await {
            Err(ClientError::Call(error))
                if error.remote_code() == Some(RemoteCode::Unsupported) =>
            {
                self.status().await
            }
            answer => answer,
        }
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
