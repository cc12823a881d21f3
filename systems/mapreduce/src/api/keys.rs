//! Settings that make keys of several fields, and partition and sort by parts of them: Hadoop's
//! secondary sort.

use memchr::memmem::Finder;

use super::key_options::{self, KeyPart};
use super::spec::{JobSpec, Program};

/// The name and the path of the side file that marks a job with these settings. A node that does not know
/// them would sort by whole keys and succeed. Instead it fails to fetch this file before each task, and
/// its error quotes the path.
pub(super) const MARKER: (&str, &str) =
    (".key-fields", "this job has key fields and needs a newer release; upgrade all nodes");

/// What can be said about the keys of a mapper's lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum KeySetting {
    /// How many fields of a line are its key; 1 by default.
    Fields,
    /// What separates the fields of a line; a tab by default.
    FieldSeparator,
    /// What separates the fields that `PartitionBy` and `SortBy` count; a tab by default.
    KeySeparator,
    /// The parts of a key that choose its reducer, as in `-k1,1`; all of it by default.
    PartitionBy,
    /// The order of keys, as in `-k1,1 -k2,2nr`; that of their bytes by default, and among equals.
    SortBy,
}

impl KeySetting {
    /// Hadoop's name for it.
    pub fn property(self) -> &'static str {
        match self {
            Self::Fields => "stream.num.map.output.key.fields",
            Self::FieldSeparator => "stream.map.output.field.separator",
            Self::KeySeparator => "mapreduce.map.output.key.field.separator",
            Self::PartitionBy => "mapreduce.partition.keypartitioner.options",
            Self::SortBy => "mapreduce.partition.keycomparator.options",
        }
    }

    fn variable(self) -> String {
        self.property().replace('.', "_")
    }
}

impl JobSpec {
    /// Says something about the keys of a job with commands. Tasks of such a job fail on nodes of a release
    /// that has no key fields.
    pub fn set_key(&mut self, setting: KeySetting, value: &str) {
        if !self.has_key_settings() {
            self.add_side_file(MARKER.0, MARKER.1, "");
        }
        self.environment.insert(setting.variable(), value.to_owned());
    }

    pub(crate) fn has_key_settings(&self) -> bool {
        self.side_file_entries().any(|(_, range)| range.file == MARKER.1)
    }

    pub(crate) fn key_setting(&self, setting: KeySetting) -> Option<&str> {
        self.environment.get(&setting.variable()).map(String::as_str)
    }

    /// What is wrong with these settings.
    pub(super) fn broken_keys(&self) -> Option<String> {
        match KeyFields::of(self) {
            Ok(fields) => fields?,
            Err(reason) => return Some(reason),
        };
        let Program::Streaming { combiner, .. } = &self.program else {
            return Some("the built-in jobs have no key fields".to_owned());
        };
        let has_separator =
            self.key_setting(KeySetting::FieldSeparator).is_some_and(|it| it != "\t");
        (has_separator && (combiner.is_some() || self.reducers == Some(0))).then(|| {
            let property = KeySetting::FieldSeparator.property();
            format!("{property} needs reducers and no combiner; let the mapper write tabs")
        })
    }
}

/// What a job's [`KeySetting`]s say.
pub(crate) struct KeyFields {
    /// At least 1.
    pub(crate) count: usize,
    pub(crate) separator: Finder<'static>,
    pub(crate) key_separator: Finder<'static>,
    pub(crate) partition_by: Vec<KeyPart>,
    pub(crate) sort_by: Vec<KeyPart>,
}

impl KeyFields {
    /// `None` for a job without such settings; an error says what is wrong with one.
    pub(crate) fn of(spec: &JobSpec) -> Result<Option<Self>, String> {
        if !spec.has_key_settings() {
            return Ok(None);
        }
        let wrong = |setting: KeySetting, what: &str| {
            let value = spec.key_setting(setting).unwrap_or_default();
            format!("{} is {value:?}, and must be {what}", setting.property())
        };
        let separator = |setting| match spec.key_setting(setting).unwrap_or("\t") {
            "" | r"\t" => Err(wrong(setting, "the separator itself; a tab is the default")),
            text => Ok(Finder::new(text).into_owned()),
        };
        let parts = |setting| {
            let parts = spec.key_setting(setting).map(key_options::parse).map(|parts| {
                parts.ok_or_else(|| wrong(setting, "options such as -k1,1 -k2.3,2nr, -n or -r"))
            });
            parts.transpose()
        };
        let count = spec.key_setting(KeySetting::Fields).unwrap_or("1").parse().ok();
        let count = count.filter(|&count| count > 0);
        Ok(Some(Self {
            count: count.ok_or_else(|| wrong(KeySetting::Fields, "a number from 1 on"))?,
            separator: separator(KeySetting::FieldSeparator)?,
            key_separator: separator(KeySetting::KeySeparator)?,
            partition_by: parts(KeySetting::PartitionBy)?.unwrap_or(vec![KeyPart::default()]),
            sort_by: parts(KeySetting::SortBy)?.unwrap_or_default(),
        }))
    }
}
