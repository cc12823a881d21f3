//! The columns that all tasks of a job read, and where a file has each of them.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::source::RecordSource;
use crate::api::{Column, JobDefinition, position_of};
use crate::attempt::{TaskError, TaskFiles};
use crate::hive::{self, FolderColumn};
use crate::rows::{Value, Values, misfit};

/// The file with the plan, among those of the job's attempts.
const PLAN: &str = "_table";
const PLAN_BYTES_MAX: u64 = 64 << 20;

/// What to do about a column that only some files have.
pub(super) const UNION_ADVICE: &str =
    "with --union-by-name, a column is null in the files that lack it";

/// The rows that a job makes of its input. It is decided before any task runs, so that all agree on it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct TablePlan {
    pub(crate) columns: Vec<Column>,
    /// One for each column.
    pub(super) origins: Vec<Origin>,
    /// How many of the columns the job works with. Those behind them are only keys of a sort.
    pub(crate) width: usize,
    /// Whether they are all that the input has, so that any other column would be lost.
    pub(super) is_complete: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Origin {
    /// The name or the number of a column in the files. Without it, the column is not read.
    pub(super) name: Option<String>,
    /// Whether the user has named its type, so that values of other types are converted.
    pub(super) is_declared: bool,
}

impl TablePlan {
    pub(crate) fn load(files: &dyn TaskFiles) -> Result<Self, TaskError> {
        let path = files.temporary(PLAN);
        let lost = || TaskError::input(format!("{path} was removed or changed while the job ran"));
        let stored = files.open_path(&path)?.ok_or_else(lost)?.read_all(0..PLAN_BYTES_MAX)?;
        // Unlike postcard, this parser bounds how deeply columns nest.
        serde_json::from_slice(&stored).map_err(|_| lost())
    }

    /// No columns if the job was planned by a release that stored none for it.
    pub(crate) fn load_if_stored(files: &dyn TaskFiles) -> Result<Self, TaskError> {
        if files.open_path(&files.temporary(PLAN))?.is_none() {
            return Ok(Self::default());
        }
        Self::load(files)
    }

    pub(super) fn store(&self, files: &dyn TaskFiles) -> Result<(), TaskError> {
        let mut file = files.create(&files.temporary(PLAN))?;
        file.write(serde_json::to_vec(self).expect("plain data serializes").into())?;
        file.finish()
    }

    /// The column that has this name in the input, or else in the output.
    pub(crate) fn position(&self, name: &str) -> Option<usize> {
        let read = self.origins.iter().position(|origin| origin.name.as_deref() == Some(name));
        read.or_else(|| position_of(self.columns.iter().map(|column| &column.name), name))
    }

    /// The same rows with null in all columns but some.
    pub(crate) fn reading_only(&self, is_read: impl Fn(usize) -> bool) -> Self {
        let mut plan = Self { is_complete: false, ..self.clone() };
        for (column, origin) in plan.origins.iter_mut().enumerate() {
            origin.name.take_if(|_| !is_read(column));
        }
        plan
    }

    /// Where a file with the columns `names` has those of the plan.
    pub(super) fn choose<T>(
        &self,
        source: RecordSource<'_>,
        names: &[String],
        find: impl Fn(&str) -> Option<T>,
    ) -> Result<Vec<Chosen<T>>, String> {
        let folders = source.folder_columns();
        let known = self.origins.iter().flat_map(|origin| &origin.name);
        let mut present = names.iter().chain(folders.iter().map(|folder| &folder.name));
        if self.is_complete
            && let Some(name) = present.find(|name| position_of(known.clone(), name).is_none())
        {
            return Err(format!(
                "has the column {name:?}, and the first file has not; {UNION_ADVICE}"
            ));
        }
        let choose = |origin: &Origin| match &origin.name {
            Some(name) => Chosen::find(find(name), source, name, names),
            None => Ok(Chosen::Constant(hive::NULL.to_vec())),
        };
        self.origins.iter().map(choose).collect()
    }
}

/// A column that a job reads.
pub(super) enum Chosen<T> {
    Stored(T),
    /// The field that the name of a folder gives, or null.
    Constant(Vec<u8>),
}

impl<T> Chosen<T> {
    /// The column that is `stored` in the file, else one of that name in its path.
    pub(super) fn find(
        stored: Option<T>,
        source: RecordSource<'_>,
        name: &str,
        names: &[String],
    ) -> Result<Self, String> {
        if let Some(stored) = stored {
            return Ok(Self::Stored(stored));
        }
        match FolderColumn::field(source.range.shown_name(), name) {
            Some(field) => Ok(Self::Constant(field)),
            None if source.spec.settings.union_by_name => Ok(Self::Constant(hive::NULL.to_vec())),
            None => Err(format!("{}; {}", lacks(name, names), advice_on_lack(source.spec))),
        }
    }
}

/// What to do if a file lacks a column.
pub(super) fn advice_on_lack(spec: &JobDefinition) -> String {
    let of_header = spec
        .row_delimiter()
        .map_or("", |_| "if that is not its header, see --skip-lines and --header; ");
    format!("{of_header}{UNION_ADVICE}")
}

/// Says that a table with these columns has none of some name.
pub(super) fn lacks<'a>(name: &str, names: impl IntoIterator<Item = &'a String>) -> String {
    const SHOWN_MAX: usize = 30;
    let mut names = names.into_iter().map(String::as_str);
    let shown = Vec::from_iter(names.by_ref().take(SHOWN_MAX)).join(", ");
    let more = if names.next().is_some() { ", …" } else { "" };
    format!("has no column {name:?}, only {shown}{more}")
}

/// The position that a number from 1 stands for.
pub(super) fn numbered(name: &str, width: usize) -> Option<usize> {
    name.trim().parse::<usize>().ok()?.checked_sub(1).filter(|position| *position < width)
}

/// Calls the second `a` among some names `a_1`.
pub(super) fn make_distinct<'a>(names: impl IntoIterator<Item = &'a mut String>) {
    let names = Vec::from_iter(names);
    let given = BTreeSet::from_iter(names.iter().map(|name| name.to_string()));
    let mut repeats = std::collections::BTreeMap::new();
    for name in names {
        let Some(count) = repeats.get_mut(name.as_str()) else {
            repeats.insert(name.clone(), 0_usize);
            continue;
        };
        let stem = name.clone();
        while given.contains(name.as_str()) {
            *count += 1;
            *name = format!("{stem}_{count}");
        }
    }
}

/// Appends the value of a text, or null.
#[inline(always)]
pub(super) fn push_text(
    column: &Column,
    text: Option<&[u8]>,
    values: &mut Values,
) -> Result<(), String> {
    let Some(text) = text else {
        values.push(Value::Null);
        return Ok(());
    };
    values.push_text(text).ok_or_else(|| unfit(column, text))
}

#[cold]
pub(super) fn unfit(column: &Column, text: &[u8]) -> String {
    format!("has a value of another type: {}; see --column-types and --null", misfit(column, text))
}
