//! The files of a table's folder.

use std::fs;
use std::path::{Path, PathBuf};

/// All files in a folder and those within it.
pub(crate) fn files(folder: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    let mut folders = vec![folder.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                folders.push(path);
            } else {
                files.push(path);
            }
        }
    }
    files.sort();
    files
}

/// Copies a folder; the zeros at the end of journals take no space and no time.
pub(crate) fn copy(from: &Path, to: &Path) {
    for file in files(from) {
        let target = to.join(file.strip_prefix(from).unwrap());
        fs::create_dir_all(target.parent().unwrap()).unwrap();
        fs::write(&target, &fs::read(&file).unwrap()[..used_bytes(&file)]).unwrap();
        let bytes = fs::metadata(&file).unwrap().len();
        fs::File::options().write(true).open(&target).unwrap().set_len(bytes).unwrap();
    }
}

/// Bytes of a file before the zeros at its end.
pub(crate) fn used_bytes(file: &Path) -> usize {
    fs::read(file).unwrap().iter().rposition(|&byte| byte != 0).map_or(0, |last| last + 1)
}
