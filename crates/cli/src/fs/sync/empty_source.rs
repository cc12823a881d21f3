//! `--delete` with a source that has no files, as when its disk is not mounted. Scripts may mean that, so the target is
//! emptied, but in a way that can be undone.

use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};
use std::{fs, io};

use onefold_files::Versioning;

use super::side::Side;
use super::surplus::Surplus;
use crate::fs::Files;
use crate::output::counted;

pub(super) fn warn(source: &Side, target: &Side, count: u64) {
    eprintln!(
        "warning: {} has no files to copy, so --delete removes {} from {}; check that the source is right and mounted",
        source.show(""),
        counted(count, "file"),
        target.show("")
    );
}

/// Sees to it that the files which are about to be removed can be brought back, and says how.
pub(super) async fn keep(files: &Files, target: &Side, surplus: &mut Surplus<'_>) {
    match target {
        Side::Remote(folder) => {
            let bucket = files.head_bucket(folder.bucket()).await;
            if bucket.is_ok_and(|bucket| bucket.versioning == Versioning::Enabled) {
                eprintln!("the bucket keeps them as older versions");
            } else {
                eprintln!(
                    "`onefold fs undelete -r {folder}` brings them back, within the nodes' --undelete-hours"
                );
            }
        }
        Side::Local(folder) => match link_beside(folder, surplus) {
            Ok(kept) => eprintln!(
                "they are kept in {}; delete that if they were meant to go",
                kept.display()
            ),
            Err(error) => {
                eprintln!("warning: they cannot be kept beside {}: {error}", folder.display())
            }
        },
    }
}

/// Gives the files second names in a new folder beside theirs, which takes no further space.
fn link_beside(folder: &Path, surplus: &mut Surplus<'_>) -> io::Result<PathBuf> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let mut kept = folder.canonicalize()?;
    kept.as_mut_os_string().push(format!(".removed-{}", now.as_millis()));
    onefold_disk::create_private_folder(&kept)?;
    for entry in surplus.read()? {
        let (name, _) = entry?;
        if name.ends_with('/') {
            continue;
        }
        let link = kept.join(&name);
        fs::create_dir_all(link.parent().unwrap_or(&kept))?;
        fs::hard_link(folder.join(name), link)?;
    }
    Ok(kept)
}
