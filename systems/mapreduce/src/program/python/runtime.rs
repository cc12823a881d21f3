//! The Python runtime, which is part of this program.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

macro_rules! sources {
    ($($name:literal)*) => {
        &[$(($name, include_str!(concat!("../../../python/onefold_job/", $name)))),*]
    };
}

const PACKAGE: &[(&str, &str)] = sources! {
    "__init__.py" "arrays.py" "columns.py" "context.py" "describe.py" "errors.py" "keys.py" "lines.py" "mapping.py"
    "nested.py" "parquet.py" "pipe.py" "placing.py" "py.typed" "selection.py" "shuffle.py" "stages.py" "steps.py"
    "tables.py" "task.py" "testing.py"
};

/// Writes the package `onefold_job` into a folder, and answers its path.
///
/// # Errors
/// What the system says when it cannot be written.
pub fn write_python_package(folder: &Path) -> io::Result<PathBuf> {
    let package = folder.join("onefold_job");
    write_readable(&package, PACKAGE)?;
    Ok(package)
}

/// Makes a folder that `python3` can run. With the path of a job as its argument, it prints that job's steps.
///
/// # Errors
/// What the system says when it cannot be written.
pub fn write_python_runtime(folder: &Path) -> io::Result<()> {
    let modules = [
        ("__main__.py", include_str!("../../../python/__main__.py")),
        ("__job__.py", include_str!("../../../python/__job__.py")),
    ];
    write_readable(folder, &modules)?;
    write_python_package(folder).map(drop)
}

/// The user of a sandbox has to read them, whatever the node's umask.
fn write_readable(folder: &Path, files: &[(&str, &str)]) -> io::Result<()> {
    fs::create_dir_all(folder)?;
    for (name, source) in files {
        let path = folder.join(name);
        fs::write(&path, source)?;
        fs::set_permissions(&path, Permissions::from_mode(0o644))?;
    }
    fs::set_permissions(folder, Permissions::from_mode(0o755))
}
