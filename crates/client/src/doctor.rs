//! What `onefold doctor` asks.

use onefold_admin::doctor::{Dossier, Facts, GetDossier, GetFacts};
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
    pub async fn dossier(&self, node: NodeId) -> Result<Dossier, ClientError> {
        self.ask::<GetDossier>(&node).await
    }
}
