//! What commands find in their environment.

use std::ffi::OsString;
use std::path::Path;

use super::file_socket::{TASK_SOCKET, own_folder, socket_path};
use super::shared::shared_folder;
use crate::api::{FileRange, TaskKind};
use crate::attempt::Attempt;

/// Variables of the node that commands see too. The rest of its environment is not theirs.
const INHERITED: [&str; 5] = ["LANG", "LC_ALL", "TZ", "USER", "SHELL"];

/// `PATH` when the node has none.
const PATH_DEFAULT: &str = "/usr/local/bin:/usr/bin:/bin";

/// Hadoop's variables, and the names that they had before version 2. Commands see both.
const OLD_NAMES: [(&str, &str); 12] = [
    ("mapreduce_output_fileoutputformat_outputdir", "mapred_output_dir"),
    ("mapreduce_job_id", "mapred_job_id"),
    ("mapreduce_job_name", "mapred_job_name"),
    ("mapreduce_job_maps", "mapred_map_tasks"),
    ("mapreduce_job_reduces", "mapred_reduce_tasks"),
    ("mapreduce_task_id", "mapred_tip_id"),
    ("mapreduce_task_attempt_id", "mapred_task_id"),
    ("mapreduce_task_partition", "mapred_task_partition"),
    ("mapreduce_task_ismap", "mapred_task_is_map"),
    ("mapreduce_map_input_file", "map_input_file"),
    ("mapreduce_map_input_start", "map_input_start"),
    ("mapreduce_map_input_length", "map_input_length"),
];

/// All variables of a command: inherited ones, Hadoop Streaming's, and the job's own on top. Of two
/// with one name the later one counts.
pub(super) fn environment(
    attempt: &Attempt,
    folder: &Path,
    range: Option<&FileRange>,
) -> Vec<(String, String)> {
    let mut variables = if attempt.is_local { of_user(std::env::vars_os()) } else { of_node() };
    let mut set = |name: &str, value: String| {
        let old = OLD_NAMES.iter().filter(|(new, _)| *new == name);
        variables.extend(old.map(|(_, old)| ((*old).to_owned(), value.clone())));
        variables.push((name.to_owned(), value));
    };
    // A file that was sent along is found by its name, unless an installed command has it.
    let path = std::env::var("PATH").unwrap_or_else(|_| PATH_DEFAULT.to_owned());
    let mut path = format!("{path}:{}", folder.display());
    if !attempt.is_local {
        path = format!("{path}:{}", own_folder(attempt).display());
        set(TASK_SOCKET, socket_path(attempt).display().to_string());
    }
    set("PATH", path);
    set("mapreduce_output_fileoutputformat_outputdir", attempt.spec.output.clone());
    set("HOME", folder.display().to_string());
    set("TMPDIR", folder.display().to_string());
    set("mapreduce_job_id", attempt.job.to_string());
    set("mapreduce_job_name", attempt.spec.name.clone());
    set("mapreduce_job_maps", attempt.maps.to_string());
    set("mapreduce_job_reduces", attempt.reduces.to_string());
    set("mapreduce_task_id", format!("{}-{}", attempt.job, attempt.task));
    set("mapreduce_task_attempt_id", attempt.name());
    set("mapreduce_task_partition", attempt.task.index.to_string());
    set("mapreduce_task_ismap", (attempt.task.kind == TaskKind::Map).to_string());
    if let Some(range) = range {
        set("mapreduce_map_input_file", range.shown_name().to_owned());
        set("mapreduce_map_input_start", range.offset.to_string());
        set("mapreduce_map_input_length", range.length.to_string());
    }
    variables.extend(attempt.spec.variables());
    if let Some(name) = attempt.spec.settings.python_environment.as_deref() {
        activate_python(&shared_folder(attempt).join(name), &mut variables);
    }
    variables
}

/// Puts an environment's programs and packages first. The interpreter of a venv is only a link; where that
/// leads nowhere, the node's own Python runs and still finds the packages.
fn activate_python(root: &Path, variables: &mut Vec<(String, String)>) {
    // A link would have the node list a folder that the job may not see.
    let libraries = Some(root.join("lib")).filter(|it| !it.is_symlink());
    let versions = libraries.iter().flat_map(|it| it.read_dir()).flatten().flatten();
    let versions = versions.filter(|it| it.file_name().to_string_lossy().starts_with("python3"));
    let packages = versions.map(|it| it.path().join("site-packages")).max();
    for (name, first) in
        [("PATH", root.join("bin")), ("PYTHONPATH", packages.unwrap_or(root.to_owned()))]
    {
        let rest = variables.iter().rfind(|it| it.0 == name).map(|it| format!(":{}", it.1));
        variables
            .push((name.to_owned(), format!("{}{}", first.display(), rest.unwrap_or_default())));
    }
}

fn of_node() -> Vec<(String, String)> {
    let variable = |name: &&str| Some(((*name).to_owned(), std::env::var(name).ok()?));
    INHERITED.iter().filter_map(variable).collect()
}

/// The environment of the shell that started a local run. `HOME` is not kept, since tasks that run at
/// once use it as their own; so Python is told where the user's modules are.
fn of_user(all: impl Iterator<Item = (OsString, OsString)>) -> Vec<(String, String)> {
    let mut variables: Vec<(String, String)> = all
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
        .collect();
    if let Some((_, home)) = variables.iter().find(|(name, _)| name == "HOME") {
        variables.insert(0, ("PYTHONUSERBASE".to_owned(), format!("{home}/.local")));
    }
    variables
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn a_local_run_finds_the_modules_of_its_user() {
        let inherit = |all: &[(&str, &str)]| {
            let all = all.iter().map(|(name, value)| (name.into(), value.into()));
            BTreeMap::from_iter(of_user(all))
        };
        let variables = inherit(&[("HOME", "/home/ada"), ("PERL5LIB", "/opt/perl")]);
        assert_eq!(variables["PYTHONUSERBASE"], "/home/ada/.local");
        assert_eq!(variables["PERL5LIB"], "/opt/perl");
        let variables = inherit(&[("PYTHONUSERBASE", "/opt/python"), ("HOME", "/home/ada")]);
        assert_eq!(variables["PYTHONUSERBASE"], "/opt/python");
    }
}
