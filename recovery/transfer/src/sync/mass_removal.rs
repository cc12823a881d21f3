//! Removals that the guard finds surprising, as when the source's disk is not mounted. Scripts may mean them, so they
//! are carried out, but with a warning and a way back.

use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};
use std::{fs, io};

use onefold_admin::words::counted;
use onefold_copy::Census;
use onefold_files::Versioning;

use super::side::Side;
use super::surplus::Surplus;
use crate::Files;

pub(super) fn warning(source: &Side, target: &Side, census: Census) -> String {
    let finding = if census.source == 0 {
        "has no files to copy"
    } else {
        "lacks more than a quarter of the target"
    };
    format!(
        "warning: {} {finding}, so --delete removes {} from {}; check that the source is right and mounted",
        source.show(""),
        counted(census.surplus, "file"),
        target.show("")
    )
}

/// Sees to it that the files which are about to be removed can be brought back, and says how. Local files are kept
/// only if all go, since nothing would ever free their space.
pub(super) async fn keep(
    files: &Files,
    target: &Side,
    census: Census,
    surplus: &mut Surplus<'_>,
) -> Option<String> {
    match target {
        Side::Remote(folder) => {
            let bucket = files.head_bucket(folder.bucket()).await;
            if bucket.is_ok_and(|bucket| bucket.versioning == Versioning::Enabled) {
                return Some("the bucket keeps them as older versions".to_owned());
            }
            Some(format!(
                "`onefold fs undelete -r {folder}` brings them back, within the nodes' --undelete-hours"
            ))
        }
        Side::Local(_) if census.source > 0 => None,
        Side::Local(folder) => Some(match link_beside(folder, surplus) {
            Ok(kept) => {
                format!("they are kept in {}; delete that if they were meant to go", kept.display())
            }
            Err(error) => {
                format!("warning: they cannot be kept beside {}: {error}", folder.display())
            }
        }),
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
