//! Local files on their way into a service, and copies of its scratch files.

use std::fs::{self, File};
use std::os::unix::fs::{FileExt, symlink};
use std::path::{Component, Path, PathBuf};

use anyhow::{Context, bail, ensure};
use onefold_admin::{FileContent, FileSet, MODULE_BYTES_MAX};
use onefold_client::Client;

use crate::output::{Format, bytes, print_outcome};

/// The deepest directory that scratch files have. A link that leads in a circle ends here too.
const DEPTH_MAX: usize = 128;

/// What an entry counts beside its path and its bytes.
const ENTRY_BYTES: u64 = 64;

/// A repository's history is nothing that a program needs, and is often larger than all the rest.
const LEFT_OUT: &str = ".git";

/// Reads all that is in a directory. Links are followed.
pub(super) fn read(directory: &Path) -> anyhow::Result<FileSet> {
    let mut reader = TreeReader::default();
    reader.add_contents(directory, "")?;
    Ok(FileSet::new(reader.entries))
}

#[derive(Default)]
struct TreeReader {
    entries: Vec<(String, FileContent)>,
    bytes: u64,
}

impl TreeReader {
    fn add_contents(&mut self, directory: &Path, prefix: &str) -> anyhow::Result<()> {
        let unreadable = || format!("cannot read the directory {}", directory.display());
        ensure!(prefix.matches('/').count() < DEPTH_MAX, "{}: it lies too deep", unreadable());
        let listing = fs::read_dir(directory).with_context(unreadable)?;
        let names = listing.map(|entry| entry.map(|entry| entry.file_name()));
        let mut names = names.collect::<Result<Vec<_>, _>>().with_context(unreadable)?;
        names.sort();
        for name in names.into_iter().filter(|name| name != LEFT_OUT) {
            let local = directory.join(&name);
            let name = name.to_str().with_context(|| format!("the name {local:?} is not UTF-8"))?;
            self.add(&local, format!("{prefix}{name}"))?;
        }
        Ok(())
    }

    fn add(&mut self, local: &Path, path: String) -> anyhow::Result<()> {
        let unreadable = || format!("cannot read {}", local.display());
        let metadata = fs::metadata(local).with_context(unreadable)?;
        let size = if metadata.is_file() { metadata.len() } else { 0 };
        self.bytes += ENTRY_BYTES + path.len() as u64 + size;
        ensure!(
            self.bytes < MODULE_BYTES_MAX as u64,
            "--files takes up to {}, which {} exceeds; name a directory with only what the program needs",
            bytes(MODULE_BYTES_MAX as u64),
            local.display()
        );
        if metadata.is_dir() {
            let prefix = format!("{path}/");
            self.entries.push((path, FileContent::Directory));
            return self.add_contents(local, &prefix);
        }
        ensure!(metadata.is_file(), "{} is neither a file nor a directory", local.display());
        let content = fs::read(local).with_context(unreadable)?;
        self.entries.push((path, FileContent::whole(content.into())));
        Ok(())
    }
}

/// Copies a file or directory out of a service. The copy gets its name only when it is whole.
pub(super) async fn get(
    client: &Client,
    service: &str,
    path: &str,
    target: &Path,
    format: Format,
) -> anyhow::Result<()> {
    ensure!(
        target.symlink_metadata().is_err(),
        "{} exists; name a path that does not, since a copy must not mix with older files",
        target.display()
    );
    let beside = target.parent().filter(|parent| !parent.as_os_str().is_empty());
    let staging =
        tempfile::Builder::new().prefix(".onefold-").tempdir_in(beside.unwrap_or(".".as_ref()));
    let staging = staging.with_context(|| format!("cannot write beside {}", target.display()))?;
    let mut writer = TreeWriter::new(staging.path().join("copy"));
    let mut copy = client.copy_service_files(service, path);
    while let Some(page) = copy.next_page().await? {
        for (path, content) in page.entries {
            writer.write(&path, content).with_context(|| format!("cannot write {path:?}"))?;
        }
    }
    writer.finish(target).with_context(|| format!("cannot write {}", target.display()))?;
    let TreeWriter { files, size, .. } = writer;
    let noun = if files == 1 { "file" } else { "files" };
    let text = format!("copied {files} {noun}, {}, to {}", bytes(size), target.display());
    print_outcome(format, &serde_json::json!({ "files": files, "bytes": size }), &text)
}

struct TreeWriter {
    top: PathBuf,
    /// The file whose parts are coming.
    open: Option<File>,
    /// Links are made last, so that nothing is written through one.
    links: Vec<(String, PathBuf)>,
    files: u64,
    size: u64,
}

impl TreeWriter {
    const fn new(top: PathBuf) -> Self {
        Self { top, open: None, links: Vec::new(), files: 0, size: 0 }
    }

    fn write(&mut self, path: &str, content: FileContent) -> anyhow::Result<()> {
        let mut local = self.top.clone();
        for component in Path::new(path).components() {
            let Component::Normal(name) = component else { bail!("it leads out of the copy") };
            local.push(name);
        }
        match content {
            FileContent::Directory => fs::create_dir(local)?,
            FileContent::Link(target) => self.links.push((target, local)),
            FileContent::Part { size, offset, bytes } => {
                if offset == 0 {
                    self.open.insert(File::create_new(local)?).set_len(size)?;
                    self.files += 1;
                    self.size += size;
                }
                self.open
                    .as_ref()
                    .context("its beginning is missing")?
                    .write_all_at(&bytes, offset)?;
            }
            _ => bail!("it is of a kind that this program does not know; upgrade the program"),
        }
        Ok(())
    }

    fn finish(&self, target: &Path) -> std::io::Result<()> {
        for (destination, link) in &self.links {
            symlink(destination, link)?;
        }
        fs::rename(&self.top, target)
    }
}
