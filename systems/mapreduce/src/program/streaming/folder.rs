//! The folder where an attempt's commands run, and the files in it that came with the job.

use std::borrow::Cow;
use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::PathBuf;
use std::time::Duration;

use memchr::{memchr, memmem};
use onefold_cipher::Vault;

use super::archive;
use super::file_socket::own_folder;
use super::shared::{create_readable, shared_folder};
use crate::api::SideFile;
use crate::api::command_line::programs::first_program;
use crate::attempt::{Attempt, TaskError, TaskFiles, download};

/// The commands' folder within that of their attempt.
const WORK: &str = "work";

/// Between two looks at whether another attempt has fetched the side files.
const FETCH_PAUSE: Duration = Duration::from_millis(20);

/// Makes the folder where the commands of an attempt run, with the files that came with the job.
pub(crate) fn working_folder(attempt: &Attempt) -> Result<PathBuf, TaskError> {
    let folder = attempt.scratch.join(WORK);
    if folder.exists() {
        return Ok(folder);
    }
    fs::create_dir_all(&folder).map_err(|source| TaskError::disk("create", &folder, source))?;
    let shared = shared_folder(attempt);
    for SideFile { name, .. } in &attempt.spec.side_files {
        let path = folder.join(name);
        symlink(shared.join(name), &path)
            .map_err(|source| TaskError::disk("write", &path, source))?;
    }
    for file in &attempt.spec.files {
        let path = folder.join(&file.name);
        fs::write(&path, runnable(&file.content))
            .and_then(|()| fs::set_permissions(&path, fs::Permissions::from_mode(0o755)))
            .map_err(|source| TaskError::disk("write", &path, source))?;
    }
    Ok(folder)
}

/// Makes that folder anew, so that a mapper does not meet what its run over another file left there.
pub(crate) fn fresh_working_folder(attempt: &Attempt) -> Result<PathBuf, TaskError> {
    let folder = attempt.scratch.join(WORK);
    if fs::remove_dir_all(&folder).is_err() && folder.exists() {
        // An archive may have brought folders that are read-only.
        let aside = attempt.scratch.join(format!("{WORK}-{:016x}", rand::random::<u64>()));
        fs::rename(&folder, aside).map_err(|source| TaskError::disk("rename", &folder, source))?;
    }
    working_folder(attempt)
}

/// Fetches and unpacks the side files, unless another attempt of the job does so on this node.
pub(crate) fn fetch_side_files(attempt: &Attempt, files: &dyn TaskFiles) -> Result<(), TaskError> {
    let shared = shared_folder(attempt);
    for file in &attempt.spec.side_files {
        let name = file.name.as_str();
        let target = shared.join(name);
        let disk = |source| TaskError::disk("write", &target, source);
        let lock = fs::File::create(shared.with_extension("lock")).map_err(disk)?;
        // On a file system without locks, each attempt does the work.
        while !target.exists() && matches!(lock.try_lock(), Err(fs::TryLockError::WouldBlock)) {
            attempt.stop.proceed()?;
            std::thread::sleep(FETCH_PAUSE);
        }
        if target.exists() {
            continue;
        }
        let mut making = attempt.scratch.join("side-file");
        let stored = files.open(&file.range())?;
        download(&mut *stored.read(0..stored.size()), &Vault::default(), &making, &attempt.stop)?;
        if attempt.spec.is_archive(name) {
            let packed = std::mem::replace(&mut making, attempt.scratch.join("unpacked"));
            archive::unpack(&packed, name, &making, &attempt.stop)?;
            fs::remove_file(packed).map_err(disk)?;
            attempt.count("archives_unpacked", 1);
            if attempt.spec.settings.python_environment.as_deref() == Some(name) {
                // Last on the PATH, for a venv whose own `python` leads nowhere. A local run has no such folder.
                let _ = symlink("/usr/bin/python3", own_folder(attempt).join("python"));
            }
        } else {
            // Others read it too.
            fs::set_permissions(&making, fs::Permissions::from_mode(0o555)).map_err(disk)?;
        }
        create_readable(&shared).map_err(disk)?;
        fs::rename(&making, &target).map_err(disk)?;
    }
    Ok(())
}

/// A script that Windows saved would ask for an interpreter whose name ends in a carriage return: it
/// gets the line ends that it needs. All else stays as it is.
fn runnable(content: &[u8]) -> Cow<'_, [u8]> {
    let text = content.strip_prefix(b"\xef\xbb\xbf").unwrap_or(content);
    let first = &text[..memchr(b'\n', text).unwrap_or(0)];
    if !first.starts_with(b"#!") || !(first.ends_with(b"\r") || text.len() < content.len()) {
        return Cow::Borrowed(content);
    }
    let mut script = Vec::with_capacity(text.len());
    let mut from = 0;
    for at in memmem::find_iter(text, b"\r\n") {
        script.extend_from_slice(&text[from..at]);
        from = at + 1;
    }
    script.extend_from_slice(&text[from..]);
    Cow::Owned(script)
}

/// What is wrong with the script that a command begins with, if it came with the job and the system
/// cannot know what runs it.
pub(super) fn script_without_interpreter(attempt: &Attempt, line: &str) -> Option<String> {
    let name = first_program(line)?;
    // Not from the command's folder, where anything may have that name by now.
    let content = runnable(&attempt.spec.files.iter().find(|file| file.name == name)?.content);
    let is_program = content.starts_with(b"#!") || content.starts_with(b"\x7fELF");
    (!is_program).then(|| {
        format!(
            "; the first line of {name} does not say what runs it, as `#!/usr/bin/env python3` does"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scripts_from_windows_find_their_interpreter() {
        let clean = b"#!/bin/sh\ncat\n";
        assert_eq!(&*runnable(b"\xef\xbb\xbf#!/bin/sh\r\ncat\r\n"), clean);
        assert_eq!(&*runnable(b"#!/bin/sh\r\ncat\r\n"), clean);
        assert_eq!(&*runnable(b"#!/bin/sh\ncat\n"), clean);
        assert_eq!(&*runnable(b"a\tb\r\n"), b"a\tb\r\n", "a table stays as it is");
    }
}
