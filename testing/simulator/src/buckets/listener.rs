//! A named reader of a bucket's journal, which keeps its cursor only there.

use std::collections::BTreeMap;

use bytes::Bytes;
use onefold_files_api::ListRequest;
use onefold_files_api::journal::{ChangeCursor, ChangeKind, ChangesRequest, ReaderStep};
use onefold_files_api::request::{Request, Response};
use onefold_files_namespace::{Command, Found, Lookup};

use super::client::Client;
use super::world::{Micros, SECOND, idle};
use crate::violation::{Checked, Violation, ensure};

const MOVES_ALONG: &str = "a journal and its readers move with their bucket";

pub(super) struct Listener {
    client: Client,
    bucket: &'static str,
    /// What it has stored last.
    cursor: Option<ChangeCursor>,
    /// The size and the ETag of each key.
    files: BTreeMap<String, (u64, String)>,
}

impl Listener {
    /// For a bucket that is empty.
    pub(super) async fn register(client: &Client, bucket: &'static str) -> Self {
        let listener =
            Self { client: client.clone(), bucket, cursor: None, files: BTreeMap::new() };
        listener.take_step(ReaderStep::Register).await;
        listener
    }

    async fn take_step(&self, step: ReaderStep) {
        let reader = Some(("listener".to_owned(), step));
        let command = Command::Journal { bucket: self.bucket.to_owned(), reader };
        self.client.run(command).await.expect("the bucket exists");
    }

    /// Says whether more is left.
    async fn read_page(&mut self, limit: usize) -> Result<bool, Violation> {
        let lost = |found| Violation { invariant: MOVES_ALONG, detail: format!("{found:?}") };
        let stored = match self.client.read(|| Lookup::JournalReaders(self.bucket.to_owned())).await
        {
            Ok(Found::JournalReaders(readers)) if readers.len() == 1 => readers[0].cursor.clone(),
            other => return Err(lost(other)),
        };
        let is_kept = self.cursor.as_ref().is_none_or(|cursor| *cursor == stored);
        ensure(is_kept, MOVES_ALONG, || format!("{:?} has become {stored}", self.cursor))?;
        let mut request = ChangesRequest::new(self.bucket, "", Some(stored));
        request.limit = limit;
        let page = match self.client.read(|| Lookup::Changes(request.clone())).await {
            Ok(Found::Changes(Some(page))) if page.gap.is_none() => page,
            other => return Err(lost(other)),
        };
        for change in page.changes {
            if change.kind.puts_file() {
                self.files.insert(change.key, (change.size, change.etag));
            } else if change.kind.removes_file() {
                self.files.remove(&change.key);
            } else if change.kind == ChangeKind::FolderDeleted {
                self.files.retain(|key, _| !key.starts_with(&change.key));
            }
        }
        self.take_step(ReaderStep::Advance(page.next.clone(), Bytes::new())).await;
        self.cursor = Some(page.next);
        Ok(page.rows_behind > 0)
    }

    /// Reads a little now and then, so that it is behind when the bucket moves.
    pub(super) async fn follow(&mut self, until: Micros) {
        while self.client.shared.lock().now < until {
            idle(&self.client.shared, 2 * SECOND).await;
            let checked = self.read_page(3).await.map(drop);
            self.client.shared.lock().note(checked);
        }
    }

    /// While nothing changes.
    pub(super) async fn check(&mut self) -> Checked {
        while self.read_page(usize::MAX).await? {}
        let bucket = self.bucket.to_owned();
        let mut request = ListRequest { bucket, limit: usize::MAX, ..ListRequest::default() };
        let mut listed = BTreeMap::new();
        loop {
            let found = self.client.read(|| Lookup::Request(Request::List(request.clone()))).await;
            let Ok(Found::Response(Response::List(page))) = found else { panic!("{found:?}") };
            for entry in page.entries {
                listed.insert(entry.key, (entry.info.size, entry.info.etag));
            }
            request.start_after = page.next;
            if request.start_after.is_none() {
                break;
            }
        }
        ensure(self.files == listed, "a replay of the journal gives the listing", || {
            format!("{} has {listed:?}, not {:?}", self.bucket, self.files)
        })
    }
}
