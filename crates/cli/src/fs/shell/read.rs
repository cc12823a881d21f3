//! The verbs that read files, from the cluster or, within a task, from its node.

use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use futures::TryStreamExt;
use onefold_mapreduce::{decompress, open_in_task};
use onefold_transfer as transfer;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio_util::io::StreamReader;

use super::item::{Item, missing};
use super::{Call, Shell};
use crate::fs::home::Home;
use crate::fs::{copies, interruptible, records, uri};

/// What `-head` and `-tail` print.
const END_BYTES: u64 = 1024;

/// For decompressors, which know no futures.
struct Blocking(Box<dyn AsyncRead + Send + Unpin>);

impl Read for Blocking {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        tokio::runtime::Handle::current().block_on(self.0.read(into))
    }
}

impl Call<'_> {
    fn print(&self, stored: Box<dyn Read + Send>, name: &str) -> anyhow::Result<()> {
        let mut shown = match self.verb {
            "text" => decompress(stored, name)?,
            "head" => Box::new(stored.take(END_BYTES)),
            _ => stored,
        };
        io::copy(&mut shown, &mut io::stdout().lock())?;
        Ok(io::stdout().flush()?)
    }

    fn local_operand(&self) -> &Path {
        Path::new(uri::local(self.operand).unwrap_or(self.operand))
    }

    /// Where `-get` puts something of this name.
    fn local_target(&self, name: &str, is_one: bool) -> anyhow::Result<PathBuf> {
        let mut target = self.local_operand().to_owned();
        if target.is_dir() {
            target.push(
                transfer::local_name(name)
                    .with_context(|| format!("{name:?} is not a valid name for a local file"))?,
            );
        } else {
            ensure!(
                is_one && !self.operand.ends_with('/'),
                "`{}': Is not a directory",
                self.operand
            );
        }
        ensure!(self.has("-f") || !target.exists(), "`{}': File exists", target.display());
        Ok(target)
    }
}

impl Shell<'_> {
    pub(super) async fn print(&self, item: &Item) -> anyhow::Result<()> {
        let path = item.file()?;
        if self.call.verb == "tail" {
            let start = records::Start::LastBytes(END_BYTES);
            return records::tail(&self.native, &path.to_string(), start, self.call.has("-f"))
                .await;
        }
        let pieces = transfer::links::open(&self.files, path).await?.read(0..u64::MAX);
        let stored = Blocking(Box::new(StreamReader::new(pieces.map_err(io::Error::other))));
        tokio::task::block_in_place(|| self.call.print(Box::new(stored), &item.shown))
    }

    pub(super) async fn get(&self, item: &Item, is_one: bool) -> anyhow::Result<()> {
        let paths =
            [item.path()?.to_string().into(), self.call.local_target(item.name(), is_one)?.into()];
        interruptible(copies::get(&self.files, &paths, true)).await
    }

    pub(super) async fn merge(&self) -> anyhow::Result<()> {
        let mut sources = Vec::new();
        for typed in &self.call.paths {
            for item in self.existing(typed).await? {
                sources.extend(self.content(item).await?);
            }
        }
        sources.retain(|it| !it.is_folder() && (it.size > 0 || !self.call.has("-skip-empty-file")));
        let target = tokio::fs::File::create(self.call.local_operand()).await;
        let mut target = target.with_context(|| format!("`{}'", self.call.operand))?;
        for source in sources {
            transfer::download(&self.files, source.file()?, &mut target).await?;
            if self.call.has("-nl") {
                target.write_all(b"\n").await?;
            }
        }
        Ok(target.flush().await?)
    }
}

/// Serves a command of a job, which has neither a network nor a login.
pub(super) fn in_task(call: &Call<'_>, home: &Home, socket: &Path) -> anyhow::Result<bool> {
    ensure!(
        ["cat", "text", "head", "get"].contains(&call.verb),
        "within a task, hadoop fs only reads files by their names: -cat, -text, -head and -get"
    );
    let read = |typed: &str| {
        let path = home.resolve(typed)?;
        let mut stored = match open_in_task(socket, &path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Err(missing(typed)),
            opened => opened?,
        };
        if call.verb != "get" {
            return call.print(stored, typed);
        }
        let target =
            call.local_target(path.rsplit('/').next().unwrap_or_default(), call.paths.len() == 1)?;
        let copied =
            std::fs::File::create(&target).and_then(|mut file| io::copy(&mut stored, &mut file));
        copied.map(drop).with_context(|| format!("`{}'", target.display()))
    };
    call.paths.iter().try_fold(true, |succeeded, typed| Ok(call.report(read(typed))? && succeeded))
}
