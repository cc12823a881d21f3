//! Who owns a job, and what rights the job needs.

use onefold_authz::{Action, Principal};
use onefold_files::FilePath;

use super::JobDefinition;

impl JobDefinition {
    /// Records whose rights the job runs with. A node that authenticates its caller does so, and overwrites
    /// what the caller has set.
    pub fn set_owner(&mut self, owner: &Principal) {
        self.user = Some(owner.name.clone());
        self.owner = Some(owner.clone());
    }

    /// Whether this user submitted the job, and not an earlier user of the same name.
    pub(crate) fn is_owned_by(&self, user: &Principal) -> bool {
        let Some(owner) = &self.owner else { return self.user.as_ref() == Some(&user.name) };
        owner.name == user.name && (owner.number.is_none() || owner.number == user.number)
    }

    /// Each action that the job may take, with what the paths begin with that it takes it on.
    pub fn accesses(&self) -> Vec<(Action, String)> {
        let mut accesses = Vec::new();
        for path in self.reads() {
            accesses.push((Action::Read, path));
        }
        for path in self.changes() {
            accesses.push((Action::Write, path.clone()));
            accesses.push((Action::Delete, path));
        }
        accesses
    }

    /// What the paths begin with of all that it may read.
    pub(crate) fn reads(&self) -> Vec<String> {
        let mut paths = Vec::new();
        for pattern in self.input.iter().chain(self.later_inputs()) {
            let literal = pattern.split(['*', '?', '[', '{', '\\']).next().unwrap_or_default();
            paths.push(literal.to_owned());
        }
        paths.extend(self.side_files.iter().map(|file| file.path.clone()));
        paths.extend(self.python_step().and_then(|step| step.flow.side_input.clone()));
        paths.extend(self.checkpoint_folder());
        // A load reads the columns of its table.
        paths.extend(self.settings.load.map(|_| self.output.trim_end_matches('/').to_owned()));
        if let Some(later) = self.later_steps() {
            paths.push(later.between.clone());
            paths.extend(later.loaded_table().map(str::to_owned));
        }
        paths
    }

    /// The paths below which the job may write or remove files.
    pub(crate) fn changes(&self) -> Vec<String> {
        let mut paths: Vec<String> =
            self.staged_folders().map(|folder| folder.to_string()).collect();
        paths.push(self.output.trim_end_matches('/').to_owned());
        paths.extend(self.checkpoint_folder());
        if let Some(later) = self.later_steps() {
            paths.push(later.between.clone());
            paths.push(later.output.trim_end_matches('/').to_owned());
        }
        paths
    }

    /// Where side files, or the results of earlier steps, were stored for this job alone.
    pub(crate) fn staged_folders(&self) -> impl Iterator<Item = FilePath> {
        let side_files =
            self.side_files.iter().filter_map(|file| file.path.strip_suffix(&file.name));
        let side_files = side_files.filter(|folder| folder.contains("_temporary/files-"));
        side_files.filter_map(|folder| folder.parse().ok()).chain(self.earlier_folders())
    }

    /// The [results of earlier steps](Self::earlier_results) in a cluster.
    pub(crate) fn earlier_folders(&self) -> impl Iterator<Item = FilePath> {
        self.earlier_results().into_iter().filter_map(|folder| folder.parse().ok())
    }
}
