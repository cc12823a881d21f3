//! What `onefold status` and `onefold doctor` ask.

use onefold_admin::doctor::{GetSupportBundle, SupportBundle};
use onefold_admin::{ClusterReport, GetClusterReport, ReportParts};
use onefold_types::NodeId;
use onefold_types::tagged::Tagged;

use crate::{Client, ClientError};

impl Client {
    /// How the cluster and its nodes are, as the first node gathers it that answers. It needs no majority.
    ///
    /// ```no_run
    /// # use onefold_client::Client;
    /// use onefold_client::admin::{ReportParts, doctor};
    ///
    /// # async fn example(client: &Client) -> Result<(), Box<dyn std::error::Error>> {
    /// let report = client.report(ReportParts::for_doctor()).await?;
    /// for finding in doctor::judge_report(&report) {
    ///     println!("{finding}");
    /// }
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// When no node answers, or that node runs 0.3.0 or earlier.
    pub async fn report(&self, parts: ReportParts) -> Result<ClusterReport, ClientError> {
        let request = Tagged::new(&parts);
        self.ask_tagged::<GetClusterReport, _>(&request).await
    }

    /// A node's settings, metrics and recent log, without secrets.
    ///
    /// # Errors
    /// When that node does not answer, or who asks is no administrator.
    pub async fn support_bundle(&self, node: NodeId) -> Result<SupportBundle, ClientError> {
        self.ask::<GetSupportBundle>(&node).await
    }
}
