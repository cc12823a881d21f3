//! Adds a job's result to a table on this machine. The result gets hard links to all files that stay, and then takes
//! the table's place as a whole.

use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::time::SystemTime;
use std::{fs, io};

use crate::api::Load;
use crate::hive::{NumericColumns, Spellings};
use crate::input::pattern::is_hidden;

/// The data file within a folder that was written last.
pub(super) fn latest_file(folder: &Path) -> io::Result<Option<(SystemTime, PathBuf)>> {
    let mut latest = None;
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if is_hidden(&entry.file_name().to_string_lossy()) {
            continue;
        }
        let about = entry.metadata()?;
        if about.is_dir() {
            latest = latest.max(latest_file(&entry.path())?);
        } else if about.is_file() && about.len() > 0 {
            latest = latest.max(Some((about.modified()?, entry.path())));
        }
    }
    Ok(latest)
}

/// Gives the folders of `result` the names that `table` has for the same partitions.
pub(super) fn adopt_spellings(
    table: &Path,
    result: &Path,
    load: Load,
    numeric: &NumericColumns,
) -> io::Result<()> {
    let mut spellings = Spellings::new(numeric.clone());
    for name in folders_in(table)? {
        spellings.add(&name);
    }
    for name in folders_in(result)? {
        let Some(stored) = spellings.find(&name, load).map_err(io::Error::other)? else { continue };
        fs::rename(result.join(&name), result.join(stored))?;
        adopt_spellings(&table.join(stored), &result.join(stored), load, numeric)?;
    }
    Ok(())
}

fn folders_in(folder: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            names.extend(entry.file_name().into_string());
        }
    }
    Ok(names)
}

/// Links what `table` has into `result`. Folders at `replaced_depth` that the result has get nothing.
pub(super) fn link_kept(
    table: &Path,
    result: &Path,
    replaced_depth: Option<usize>,
) -> io::Result<()> {
    if replaced_depth == Some(0) && result.exists() {
        return Ok(());
    }
    fs::create_dir_all(result)?;
    for entry in fs::read_dir(table)? {
        let entry = entry?;
        let target = result.join(entry.file_name());
        let kind = entry.file_type()?;
        if kind.is_dir() {
            let depth = replaced_depth.and_then(|depth| depth.checked_sub(1));
            link_kept(&entry.path(), &target, depth)?;
        } else if kind.is_symlink() {
            symlink(fs::read_link(entry.path())?, target)?;
        } else if entry.file_name() != "_SUCCESS" || !target.exists() {
            fs::hard_link(entry.path(), target)?;
        }
    }
    fs::set_permissions(result, table.metadata()?.permissions())
}
