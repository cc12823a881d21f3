//! Calls on the cluster as a whole. The declared action decides whether they are made.

use onefold_admin::{GetBusiestBuckets, OpenConsole, SetBackupSchedule};
use onefold_authz::{Action, Resource};
use onefold_files::methods::ListMounts;
use onefold_files::mount::Mounts;
use onefold_transport::{EncodedAnswer, Method, PendingCall};

use super::{Answer, UserCall};
use crate::console;

impl UserCall<'_> {
    pub(super) async fn on_cluster(&self, call: PendingCall) -> Answer {
        self.require_on(Resource::Cluster)?;
        // Not a denial, which would be audited: `onefold status` and the console ask this for every operator.
        if call.method == GetBusiestBuckets::ID
            && self.require(Action::Read, Resource::AllBuckets).is_err()
        {
            return EncodedAnswer::new::<GetBusiestBuckets>(&None);
        }
        if call.method == ListMounts::ID
            && self.require(Action::Read, Resource::AllBuckets).is_err()
        {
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
