//! The calls that show and set quotas of folders.

use onefold_files_namespace::{Command, Lookup};
use onefold_replica::Consistency;
use onefold_transport::Router;
use onefold_types::Feature;

use super::LocalFiles;
use crate::api::{FilePath, FilesError, FolderQuota};
use crate::remote::methods::{ListFolderQuotas, SetFolderQuota};

impl LocalFiles {
    async fn folder_quotas(&self, folder: FilePath) -> Result<Vec<FolderQuota>, FilesError> {
        if !self.groups().confirm(Feature::FolderQuotas).await? {
            return Ok(Vec::new());
        }
        self.commands.look_up(Lookup::FolderQuotas(folder), Consistency::Linearizable).await
    }

    pub(super) fn register_folder_quotas(&self, router: &mut Router) {
        router.answer(ListFolderQuotas, self, async |files, folder| {
            Ok(files.folder_quotas(folder).await)
        });
        router.answer(SetFolderQuota, self, async |files, (folder, quota)| {
            Ok(files.commands.run(&Command::SetFolderQuota { folder, quota }).await.map(drop))
        });
    }
}
