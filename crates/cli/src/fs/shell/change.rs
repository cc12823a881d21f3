//! The verbs that change files. Unlike those of `onefold fs`, they replace nothing without `-f`.

use std::path::Path;

use anyhow::{Context, bail, ensure};
use onefold_files::{FilePath, Removal};
use onefold_transfer::paths::Target;
use onefold_transfer::patterns::has_wildcards;
use onefold_transfer::{self as transfer, Fidelity};

use super::Shell;
use super::item::{Item, missing};
use crate::fs::remove::{RemoveOptions, remove_path};
use crate::fs::{copies, ensure_bucket, mkdir, records, uri};

impl Shell<'_> {
    pub(super) async fn make_folder(&self, typed: &str) -> anyhow::Result<()> {
        let path = self.home.resolve(typed)?;
        match self.at(&path).await? {
            Some(item) if !item.is_folder() => bail!("`{typed}': Is not a directory"),
            Some(_) if self.call.has("-p") => Ok(()),
            Some(_) => bail!("`{typed}': File exists"),
            None => mkdir(&self.files, &path, true).await,
        }
    }

    /// Makes room for something new at an absolute path.
    async fn prepare(&self, path: &str, is_folder: bool) -> anyhow::Result<FilePath> {
        let path: FilePath = path.parse()?;
        ensure!(
            is_folder || !path.is_bucket(),
            "`/{}': a file needs a bucket, as in /BUCKET/NAME",
            path.bucket()
        );
        ensure_bucket(&*self.files, path.bucket()).await?;
        Ok(path)
    }

    /// Where something of this name goes: into the target if that is a folder, else in its place.
    async fn place(&self, name: &str, is_folder: bool, is_one: bool) -> anyhow::Result<FilePath> {
        let typed = self.call.operand;
        let mut path = self.home.resolve(typed)?;
        if typed == "."
            || typed.ends_with('/')
            || self.at(&path).await?.is_some_and(|it| it.is_folder())
        {
            path = uri::normalized(&format!("{path}/{name}"));
        } else {
            ensure!(is_one, "`{typed}': Is not a directory");
        }
        let may_replace = |there: Item| self.call.has("-f") && there.is_folder() == is_folder;
        ensure!(
            self.at(&path).await?.is_none_or(may_replace),
            "`{}': File exists",
            self.home.spell_like(typed, &path)
        );
        self.prepare(&path, is_folder).await
    }

    pub(super) async fn put(&self, typed: &str) -> anyhow::Result<()> {
        let source = Path::new(uri::local(typed).unwrap_or(typed));
        ensure!(typed == "-" || source.exists(), missing(typed));
        let name = source.file_name().unwrap_or_default().to_string_lossy();
        let place = self.place(&name, source.is_dir(), self.call.paths.len() == 1).await?;
        ensure!(
            typed != "-" || place.file_name() != "-",
            "`{}': Is a directory",
            self.call.operand
        );
        copies::put(&self.files, &[source.into(), place.to_string().into()], true, Fidelity::Plain)
            .await?;
        if self.call.typed != "moveFromLocal" {
            return Ok(());
        }
        let removed = if source.is_dir() {
            std::fs::remove_dir_all(source)
        } else {
            std::fs::remove_file(source)
        };
        removed.with_context(|| format!("`{typed}' was stored, and not removed"))
    }

    pub(super) async fn touch(&self, typed: &str) -> anyhow::Result<()> {
        let path = self.home.resolve(typed)?;
        if let Some(item) = self.at(&path).await? {
            item.file()?;
            ensure!(item.size == 0, "`{typed}': Not a zero-length file");
        }
        let path = self.prepare(&path, false).await?;
        transfer::upload(&self.files, tokio::io::empty(), &path, &onefold_copy::Silent).await?;
        Ok(())
    }

    pub(super) async fn append(&self, typed: &str) -> anyhow::Result<()> {
        let path = self.prepare(&self.home.resolve(self.call.operand)?, false).await?;
        records::append_in_pieces(&self.files, &path, Path::new(uri::local(typed).unwrap_or(typed)))
            .await
    }

    pub(super) async fn copy_or_move(&self, item: &Item, is_one: bool) -> anyhow::Result<()> {
        let (source, place) =
            (item.path()?, self.place(item.name(), item.is_folder(), is_one).await?);
        let target = Target::exactly(place);
        match self.call.verb {
            "mv" => copies::rename_one(&self.files, (source, 1), &target).await,
            _ => copies::copy_one(&self.files, &self.native, (source, 1), &target, true).await,
        }
    }

    pub(super) async fn remove(&self, item: &Item, typed: &str) -> anyhow::Result<()> {
        let (shown, path, for_good) = (&item.shown, item.path()?, self.call.has("-skipTrash"));
        if self.call.verb == "rmdir" {
            ensure!(item.is_folder(), "`{shown}': Is not a directory");
            if !self.children(item).await?.is_empty() {
                ensure!(
                    self.call.has("--ignore-fail-on-non-empty"),
                    "`{shown}': Directory is not empty"
                );
                return Ok(());
            }
        } else if !self.call.has("-r") && !self.call.has("-R") {
            item.file()?;
        } else if path.is_bucket() {
            ensure!(
                for_good && !has_wildcards(typed),
                "`{shown}': a bucket is removed only by its name, with -skipTrash; `onefold fs rm -r` can be undone"
            );
        }
        let removal = if for_good { Removal::Final } else { Removal::Undoable };
        remove_path(
            &self.client,
            &self.files,
            path,
            RemoveOptions { recursive: item.is_folder(), force: false, removal },
        )
        .await?;
        if self.call.verb == "rm" {
            println!("Deleted {shown}");
        }
        Ok(())
    }
}
