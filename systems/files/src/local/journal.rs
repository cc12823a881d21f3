//! The journals of buckets on a node.

use std::sync::atomic::Ordering;

use onefold_files_namespace::Query;
use onefold_transport::Router;
use onefold_types::Feature;

use super::LocalFiles;
use crate::api::FilesError;
use crate::api::journal::{ChangePage, ChangesRequest, ReaderInfo};
use crate::remote::methods::ReadChanges;
use crate::versioned::read_changes;

/// What a node knows of journals.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct JournalMetrics {
    /// In the journals of the groups that it leads.
    pub bytes: u64,
    /// Gaps that it has announced to readers.
    pub gaps: u64,
}

impl LocalFiles {
    pub(super) async fn journal_page(
        &self,
        request: ChangesRequest,
    ) -> Result<ChangePage, FilesError> {
        self.groups().require(Feature::ChangeJournal, "the journal of changes").await?;
        let page = read_changes(self, request).await?;
        if page.gap.is_some() {
            self.groups().journal_gaps.fetch_add(1, Ordering::Relaxed);
        }
        Ok(page)
    }

    /// The named readers of the buckets whose groups this node leads. Asks no other node.
    ///
    /// # Errors
    /// When the table cannot be read.
    #[doc(hidden)]
    pub fn led_journal_readers(&self) -> Result<Vec<ReaderInfo>, FilesError> {
        let mut readers = Vec::new();
        for (_, replica) in self.groups().led() {
            readers.append(&mut Query(&replica.view()).all_journal_readers()?);
        }
        Ok(readers)
    }

    /// Numbers of this node.
    #[doc(hidden)]
    pub fn journal_metrics(&self) -> JournalMetrics {
        let mut bytes = 0;
        for (_, replica) in self.groups().led() {
            bytes += Query(&replica.view()).journal_bytes().unwrap_or_default();
        }
        JournalMetrics { bytes, gaps: self.groups().journal_gaps.load(Ordering::Relaxed) }
    }

    pub(super) fn register_journal(&self, router: &mut Router) {
        router.answer(ReadChanges, self, async |files, request| {
            Ok(files.journal_page(request).await)
        });
    }
}
