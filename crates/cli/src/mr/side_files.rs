//! The flags that send files along with a job, and the commands that name those files.

use std::path::Path;

use anyhow::Context;
use onefold_submission::side_files::{PYTHON_ENVIRONMENT, SideFile, SideFiles};

use super::RunArgs;
use super::words::quote;
use crate::fs::uri;

/// All that the flags send along.
pub(super) fn of(arguments: &RunArgs) -> anyhow::Result<SideFiles> {
    let mut all = Vec::new();
    let program = arguments.module().or(arguments.python_file());
    let plain = arguments.file.iter().chain(&arguments.files).map(AsRef::as_ref).chain(program);
    for typed in plain {
        let (path, name) = parse(typed)?;
        all.push(SideFile::new(path, name, false)?);
    }
    for typed in &arguments.archives {
        let (path, name) = parse(typed)?;
        all.push(SideFile::new(path, name, true)?);
    }
    if let Some(typed) = &arguments.python_env {
        all.push(SideFile::new(parse(typed)?.0, PYTHON_ENVIRONMENT, true)?);
    }
    Ok(SideFiles::new(all))
}

/// Reads `PATH` or `PATH#NAME`. The path may be a URI.
fn parse(typed: &Path) -> anyhow::Result<(&Path, &str)> {
    let (path, name) = match typed.to_str().filter(|_| !typed.exists()) {
        Some(text) => {
            let (path, name) =
                text.rsplit_once('#').map_or((text, None), |(path, name)| (path, Some(name)));
            (Path::new(uri::local(path).unwrap_or(path)), name)
        }
        None => (typed, None),
    };
    let name = name
        .or_else(|| path.file_name()?.to_str())
        .filter(|name| !name.is_empty() && !name.contains(['\t', '\n', '\r', '/']));
    let name = name.with_context(|| format!("{typed:?} has no usable name; write PATH#NAME"))?;
    Ok((path, name))
}

/// A command whose program or script is named by its path on this machine, as it has to be on a node.
pub(super) fn by_name(side_files: &SideFiles, line: &str, is_hadoop: bool) -> String {
    let mut words: Vec<String> = line.split(' ').map(str::to_owned).collect();
    let is_interpreted = words[0].rsplit('/').next().is_some_and(is_interpreter);
    let script = words.iter().skip(1).position(|word| !word.starts_with('-'));
    let script = script.filter(|_| is_interpreted).map(|at| at + 1);
    for at in [0].into_iter().chain(script) {
        // Only Hadoop prefers a file that was sent along to an installed program of its name.
        if let Some(name) = side_files.name_of(Path::new(words[at].trim_start_matches("./")))
            && (is_hadoop || words[at].contains('/'))
        {
            words[at] = quote(&format!("./{name}"));
        }
    }
    words.join(" ")
}

fn is_interpreter(program: &str) -> bool {
    program.starts_with("python")
        || ["Rscript", "awk", "bash", "node", "perl", "php", "ruby", "sh"].contains(&program)
}
