//! The variables that a release reads, as the settings that they stand for.
//!
//! The command line needs this too: a release could not tell its own variables from those of `--env` and `-D`.

use super::spec::{MARKER, parse_demands, parse_side_files};
use super::{Setting, is_configured};
use crate::api::variables::{
    DEMANDS, INPUT_ENCODING, INPUT_FORMAT, SIDE_FILES, USER, WHOLE_TABLES, WORDS,
};
use crate::api::{InputFormat, JobDefinition, JobProgram, JobSettings, MapReduceError, Words};

impl JobDefinition {
    /// Adopts the variables that count in every job: how to read, the user, the side files, and the demands on the
    /// sandbox, which replace those that it had.
    #[doc(hidden)]
    pub fn adopt_released_variables(&mut self) {
        if let Some(format) = self.environment.remove(INPUT_FORMAT) {
            let format = if format == "raw" { InputFormat::Raw } else { InputFormat::Text };
            self.settings.input_format = Some(format);
        }
        if let Some(words) = self.environment.remove(WORDS) {
            let words = if words == "unicode" { Words::Unicode } else { Words::Ascii };
            self.settings.words = Some(words);
        }
        if let Some(label) = self.environment.remove(INPUT_ENCODING) {
            self.settings.encoding = Some(label);
        }
        if self.environment.remove(WHOLE_TABLES).is_some() {
            self.settings.whole_tables = true;
        }
        if let Some(user) = self.environment.remove(USER) {
            self.user = Some(user);
        }
        self.settings.set_demands(parse_demands(&self.environment));
        for name in DEMANDS {
            self.environment.remove(name);
        }
        let lines = self.environment.get(SIDE_FILES).cloned().unwrap_or_default();
        for [name, etag, path] in parse_side_files(&lines) {
            self.environment.remove(SIDE_FILES);
            if name != MARKER {
                self.add_side_file(name, path, etag);
            }
        }
    }

    /// Adopts the variable of each [`Setting`], unless `flags` has that setting. As in release 0.3.0, they count only
    /// in a job that has some such setting already.
    ///
    /// # Errors
    /// [`MapReduceError::Invalid`] if a variable has no value of its setting's type.
    #[doc(hidden)]
    pub fn adopt_setting_variables(&mut self, flags: &JobSettings) -> Result<(), MapReduceError> {
        if !is_configured(self) {
            return Ok(());
        }
        let mut flagged = Self::new(JobProgram::WordCount, Vec::new(), "");
        flagged.settings = flags.clone();
        for &setting in Setting::ALL {
            let property = setting.as_property();
            if property.get(&flagged).is_none() {
                take_setting(self, setting)?;
                continue;
            }
            for name in property.variables() {
                self.environment.remove(&name);
            }
        }
        Ok(())
    }

    /// Sets the variables of a property that is a [`Setting`] to the text that the user wrote.
    #[doc(hidden)]
    pub fn set_setting_variables(&mut self, property: &str, text: &str) {
        let Some(setting) = Setting::named(property) else { return };
        for name in setting.as_property().variables() {
            self.environment.insert(name, text.to_owned());
        }
    }
}

/// Sets a setting from its variable, if the job has that.
pub(super) fn take_setting(
    job: &mut JobDefinition,
    setting: Setting,
) -> Result<(), MapReduceError> {
    let Some(text) = job.environment.get(&setting.variable()).cloned() else { return Ok(()) };
    let property = setting.as_property();
    let outcome = property.set(job, &text);
    // Commands see `TRUE`, or a `false` that is the default, as it was written.
    if outcome.is_ok() && property.get(job).as_ref() != Some(&text) {
        return Ok(());
    }
    for name in property.variables() {
        // Another value under an earlier name is the user's.
        if job.environment.get(&name) == Some(&text) {
            job.environment.remove(&name);
        }
    }
    outcome
}
