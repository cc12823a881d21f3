//! Calls on the cluster as a whole. The declared action decides whether they are made.

use onefold_admin::{
    GetAccountUsage, GetBusiestBuckets, GetClusterReport, OpenConsole, ReportParts,
    SetBackupSchedule,
};
use onefold_authz::{Action, Resource};
use onefold_files::methods::ListMounts;
use onefold_files::mount::Mounts;
use onefold_transport::{EncodedAnswer, Method, PendingCall};
use onefold_types::tagged::Tagged;

use super::{Answer, UserCall};
use crate::console;

impl UserCall<'_> {
    /// Whether the user is told of mounts and of the busiest buckets, both of which name buckets.
    fn reads_all_buckets(&self) -> bool {
        self.require(Action::Read, Resource::AllBuckets).is_ok()
    }

    pub(super) async fn on_cluster(&self, mut call: PendingCall) -> Answer {
        self.require_on(Resource::Cluster)?;
        if call.method == GetAccountUsage::ID {
            self.require(Action::Read, Resource::AllBuckets)?;
        }
        // Not a denial, which would be audited: `onefold status` and the console ask these for every operator.
        if call.method == GetClusterReport::ID && !self.reads_all_buckets() {
            let asked = ReportParts::of_request(&call.request::<GetClusterReport>()?)?;
            call.replace::<GetClusterReport>(&Tagged::new(&asked.without_restricted()));
        }
        if call.method == GetBusiestBuckets::ID && !self.reads_all_buckets() {
            return EncodedAnswer::new::<GetBusiestBuckets>(&None);
        }
        if call.method == ListMounts::ID && !self.reads_all_buckets() {
            let hidden = Mounts { are_hidden: true, ..Mounts::default() };
            return EncodedAnswer::new::<ListMounts>(&Ok(hidden));
        }
        // Their handlers serve a plain cluster, which knows no callers.
        match (call.method, &self.context.subject) {
            (OpenConsole::ID, Some(subject)) => {
                EncodedAnswer::new::<OpenConsole>(&console::link(self.control, subject.clone()))
            }
            (SetBackupSchedule::ID, _) => {
                let plan = call.request::<SetBackupSchedule>()?;
                self.control.cluster.set_backup_schedule(plan, self.owner()).await?;
                EncodedAnswer::new::<SetBackupSchedule>(&())
            }
            _ => call.run().await,
        }
    }
}
