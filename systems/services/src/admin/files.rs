//! The files that come with a program, and copies of its scratch files.

use std::time::Duration;

use bytes::Bytes;
use onefold_types::Feature;
use onefold_types::service_options::{FileSet, FileSetId, FilesRequest, OptionChange};
use onefold_types::tagged::{self, Tagged};

use super::{Outcome, invalid, unanswered};
use crate::methods::ReadFiles;
use crate::modules::identify;
use crate::node::ServicesNode;
use crate::store::Deployment;

/// The first page waits for the program's present step, which may compute for minutes.
const PAGE_TIMEOUT: Duration = Duration::from_secs(300);

/// A set of files that a client has uploaded.
pub(super) struct UploadedFiles {
    id: FileSetId,
    encoded: Bytes,
}

impl ServicesNode {
    /// Takes the files that some options name out of the uploads.
    pub(super) async fn take_files(
        &self,
        service: &str,
        options: &[OptionChange],
    ) -> Outcome<Option<UploadedFiles>> {
        let named = options.iter().rev().find_map(|option| match option {
            OptionChange::Files(id) => Some(*id),
            _ => None,
        });
        let Some(id) = named else { return Ok(None) };
        let uploads = &self.supervisor.context.modules.uploads;
        let encoded = uploads.take(service, Some(id.upload()), Bytes::new())?;
        if FileSetId::new(identify(&encoded).await.0) != id {
            return Err(invalid("its files were damaged on their way; send them again"));
        }
        tagged::decode::<FileSet>(&encoded).map_err(invalid)?;
        Ok(Some(UploadedFiles { id, encoded }))
    }

    /// Puts them where all nodes find them.
    pub(super) async fn publish_files(
        &self,
        deployment: &Deployment,
        files: Option<UploadedFiles>,
    ) -> Outcome<()> {
        let Some(UploadedFiles { id, encoded }) = files else { return Ok(()) };
        let kept = self.supervisor.context.modules.publish_files(deployment, id, encoded).await;
        kept.map_err(|error| unanswered(format_args!("its files are not stored: {error}")))
    }

    /// A page of a copy of a service's scratch files.
    ///
    /// # Errors
    /// When there is no such service or path, or its primary has changed since the first page.
    pub async fn read_files(&self, request: FilesRequest) -> Outcome<Tagged<FileSet>> {
        self.require(Feature::WebServices, "copying the files of a service").await?;
        let service = &request.service;
        let page = self.ask_primary::<ReadFiles>(service, &request, PAGE_TIMEOUT).await?;
        page.map_err(|reason| invalid(format_args!("{service:?} gives no copy: {reason}")))
    }
}
