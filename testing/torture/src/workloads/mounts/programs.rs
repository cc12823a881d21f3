//! What the callers do on a mount. Each step opens a file and closes it, and may be cut short by SIGKILL.

use std::time::Duration;

use rand::RngExt;
use rand::rngs::SmallRng;
use rustix::fs::OFlags;
use rustix::io::Errno;

use super::history::EMPTY;
use super::process::Process;
use super::recorder::{PAGES, Recorder, SAVED, page_of};
use crate::workloads::payload;

pub const CREATE: OFlags = OFlags::RDWR.union(OFlags::CREATE);

/// Records and saved files lie on both sides of the 4 KiB that the namespace keeps itself.
pub const PAYLOAD_BYTES_MAX: usize = 6_000;

/// An append by `RWF_APPEND` is only whole within a page.
const FLAGGED_RECORD_BYTES: usize = 64;

/// Between two calls, so that those of others come between them.
const PAUSE_MAX: Duration = Duration::from_millis(120);

/// A follower reads so often before it opens its file anew.
const FOLLOWS: usize = 20;

/// The files of one directory of a builder.
const BUILT_FILES: usize = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Appender,
    Follower,
    Editor,
    Saver,
    Locker,
    /// On the exclusive mount.
    Builder,
}

/// One process at work.
pub struct Program<'a> {
    pub process: &'a mut Process,
    pub recorder: &'a Recorder,
    pub random: &'a mut SmallRng,
}

impl Program<'_> {
    /// Ends only with an error.
    pub async fn play(&mut self, role: Role) -> anyhow::Result<()> {
        loop {
            match (role, self.random.random_range(0..8)) {
                (Role::Appender, 0..5) => self.append().await?,
                (Role::Appender, _) => self.append_by_flag().await?,
                (Role::Follower, _) => self.follow(&self.recorder.current("log"), FOLLOWS).await?,
                (Role::Editor, 0) => self.truncate().await?,
                (Role::Editor, 1..5) => self.write_page().await?,
                (Role::Editor, 5) => self.load_table().await?,
                (Role::Editor, _) => self.read_table(&self.table()).await?,
                (Role::Saver, 0..3) => self.save().await?,
                (Role::Saver, 3..6) => self.read_saved().await?,
                (Role::Saver, _) => self.create_and_remove().await?,
                (Role::Locker, 0..4) => self.raise("flock").await?,
                (Role::Locker, _) => self.raise("lockf").await?,
                (Role::Builder, _) => self.build().await?,
            }
            self.pause().await;
        }
    }

    async fn pause(&mut self) {
        tokio::time::sleep(PAUSE_MAX.mul_f64(self.random.random())).await;
    }

    fn table(&self) -> String {
        let table = self.recorder.current("table");
        self.recorder.history.lock().tables.insert(table.clone());
        table
    }

    async fn append(&mut self) -> anyhow::Result<()> {
        let log = self.recorder.current("log");
        self.process.open(&log, CREATE | OFlags::APPEND).await?;
        let most = if self.random.random_ratio(1, 4) { PAYLOAD_BYTES_MAX } else { 200 };
        let length = self.random.random_range(8..most);
        self.append_records(&log, "write", length).await
    }

    async fn append_by_flag(&mut self) -> anyhow::Result<()> {
        let log = self.recorder.current("flagged");
        self.process.open(&log, CREATE).await?;
        self.append_records(&log, "pwritev2", FLAGGED_RECORD_BYTES).await
    }

    /// Some are made durable by `fsync`, and the rest by `close`.
    async fn append_records(
        &mut self,
        log: &str,
        call: &'static str,
        length: usize,
    ) -> anyhow::Result<()> {
        for sync in ["fsync", "close"] {
            let mut begun = Vec::new();
            for _ in 0..self.random.random_range(1..4) {
                let record = payload::fresh(length);
                begun.push(self.recorder.begin_append(log, record, call));
                self.process.write(call, 0, &payload::bytes(record)).await?;
                self.pause().await;
            }
            self.process.call(sync).await?;
            for append in &begun {
                self.recorder.end_append(append);
            }
        }
        Ok(())
    }

    /// Reads as `tail -f` does.
    pub async fn follow(&mut self, log: &str, reads: usize) -> anyhow::Result<()> {
        let opened = self.recorder.now();
        self.process.open(log, OFlags::CREATE).await?;
        let mut offset = 0;
        for _ in 0..reads {
            let bytes = self.process.read_to_end(offset as u64).await?;
            let size = self.process.call("fstat").await?;
            self.recorder.saw_tail(log, offset, &bytes, size as usize, opened);
            offset += bytes.len();
            self.pause().await;
        }
        self.process.close().await
    }

    /// Through a mapping every other time, if the file has the page.
    async fn write_page(&mut self) -> anyhow::Result<()> {
        let table = self.table();
        let page = self.random.random_range(0..PAGES);
        let offset = page * self.recorder.page_bytes;
        let byte = self.random.random_range(1..=u8::MAX);
        let opened = self.recorder.now();
        self.process.open(&table, CREATE).await?;
        let is_mapped = self.random.random() && offset < self.process.call("fstat").await?;
        let call = if is_mapped { "store" } else { "pwrite" };
        let begun = self.recorder.begin_write(&page_of(&table, page), byte.into(), call, opened);
        self.process.write(call, offset, &vec![byte; self.recorder.page_bytes as usize]).await?;
        if !is_mapped {
            self.pause().await;
            self.process.call("fsync").await?;
        }
        self.recorder.end_write(&begun);
        self.recorder.count(if is_mapped { "mapped writes" } else { "writes" });
        self.process.close().await
    }

    async fn truncate(&mut self) -> anyhow::Result<()> {
        let table = self.table();
        let kept = self.random.random_range(0..PAGES);
        let called = self.recorder.now();
        let mut begun = Vec::new();
        for page in kept..PAGES {
            let register = page_of(&table, page);
            begun.push(self.recorder.begin_write(&register, EMPTY, "truncation", called));
        }
        if kept == 0 {
            self.process.open(&table, CREATE | OFlags::TRUNC).await?;
        } else {
            self.process.open(&table, CREATE).await?;
            self.process.truncate(kept * self.recorder.page_bytes).await?;
        }
        for write in &begun {
            self.recorder.end_write(write);
        }
        self.recorder.count("truncations");
        // A truncation that waited for `close` would erase what others write meanwhile.
        tokio::time::sleep(3 * PAUSE_MAX).await;
        self.process.close().await
    }

    pub async fn read_table(&mut self, table: &str) -> anyhow::Result<()> {
        let opened = self.recorder.now();
        self.process.open(table, OFlags::CREATE).await?;
        let content = self.process.read_to_end(0).await?;
        self.recorder.saw_table(table, content, opened);
        self.process.close().await
    }

    async fn load_table(&mut self) -> anyhow::Result<()> {
        let table = self.table();
        let opened = self.recorder.now();
        self.process.open(&table, CREATE).await?;
        let size = self.process.call("fstat").await?;
        if size > 0 {
            let content = self.process.read("load", 0, size).await?;
            self.recorder.saw_table(&table, content, opened);
        }
        self.process.close().await
    }

    /// As an editor does: under another name first.
    async fn save(&mut self) -> anyhow::Result<()> {
        let value = payload::fresh(self.random.random_range(8..PAYLOAD_BYTES_MAX));
        let draft = format!("draft-{value}");
        self.process.open(&draft, CREATE | OFlags::EXCL).await?;
        self.process.write("write", 0, &payload::bytes(value)).await?;
        self.process.close().await?;
        let begun = self.recorder.begin_write(SAVED, value, "rename", self.recorder.now());
        self.process.rename(&draft, SAVED).await?;
        self.recorder.end_write(&begun);
        self.recorder.count("renames");
        Ok(())
    }

    pub async fn read_saved(&mut self) -> anyhow::Result<()> {
        let opened = self.recorder.now();
        self.process.open(SAVED, OFlags::RDONLY).await?;
        self.pause().await;
        let content = self.process.read_to_end(0).await?;
        self.recorder.saw_whole(SAVED, &content, opened);
        self.process.close().await
    }

    /// Fills a new directory, and removes all files but the first.
    async fn build(&mut self) -> anyhow::Result<()> {
        let recorder = self.recorder;
        let directory = format!("build-{}", self.random.random::<u64>());
        self.process.make_directory(&directory).await?;
        let files = Vec::from_iter((0..BUILT_FILES).map(|number| format!("{directory}/{number}")));
        for file in &files {
            let value = payload::fresh(self.random.random_range(8..PAYLOAD_BYTES_MAX));
            let begun = recorder.begin_write(file, value, "close", recorder.now());
            recorder.history.lock().built.push(file.clone());
            self.process.open(file, CREATE | OFlags::EXCL).await?;
            self.process.write("write", 0, &payload::bytes(value)).await?;
            self.process.close().await?;
            recorder.end_write(&begun);
            self.pause().await;
        }
        self.process.open(&directory, OFlags::DIRECTORY).await?;
        let mut removals = Vec::new();
        for file in &files[1..] {
            removals.push(recorder.begin_write(file, EMPTY, "unlink", recorder.now()));
            self.process.unlink(file).await?;
        }
        self.process.call("fsync").await?;
        for removal in &removals {
            recorder.end_write(removal);
        }
        recorder.count("directories built exclusively");
        self.process.close().await
    }

    async fn create_and_remove(&mut self) -> anyhow::Result<()> {
        self.process.open("marker", CREATE).await?;
        self.process.close().await?;
        match self.process.unlink("marker").await {
            Err(error) if error.downcast_ref() == Some(&Errno::NOENT) => Ok(()),
            removed => removed,
        }
    }

    /// Opens a counter, waits for its lock and reads it. Its name begins with the call that locks it.
    pub async fn lock_counter(&mut self, counter: &str) -> anyhow::Result<u64> {
        let call = if counter.starts_with("flock") { "flock" } else { "lockf" };
        self.process.open(counter, CREATE).await?;
        self.process.set_lock(call, true).await?;
        let content = self.process.read_to_end(0).await?;
        Ok(content.first_chunk().copied().map_or(EMPTY, u64::from_le_bytes))
    }

    async fn raise(&mut self, call: &'static str) -> anyhow::Result<()> {
        let counter = self.recorder.current(call);
        // Its lock is judged even if nobody ever gets it.
        self.recorder.history.lock().counter(&counter);
        let value = self.lock_counter(&counter).await? + 1;
        self.pause().await;
        self.process.write("pwrite", 0, &value.to_le_bytes()).await?;
        if self.random.random() {
            self.process.set_lock(call, false).await?;
        }
        self.process.close().await?;
        self.recorder.history.lock().counter(&counter).raised_to.push(value);
        self.recorder.count("writes under a lock");
        Ok(())
    }
}
