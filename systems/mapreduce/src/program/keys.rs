//! Keys of several fields, partitioned and sorted by parts of them: Hadoop's secondary sort.

use memchr::memmem::Finder;

use crate::api::key_options::{self, KeyPart, SortKey};
use crate::api::{JobDefinition, or_tab};

/// Where the key ends in a line that a command writes.
pub(crate) struct KeyEnd {
    /// At least 1.
    fields: usize,
    separator: Finder<'static>,
}

impl KeyEnd {
    pub(crate) fn of_mapper(spec: &JobDefinition) -> Self {
        Self::new(spec.settings.map_key_fields, &spec.settings.map_output_separator)
    }

    pub(crate) fn of_reducer(spec: &JobDefinition) -> Self {
        Self::new(spec.settings.reduce_key_fields, &spec.settings.reduce_output_separator)
    }

    /// A combiner changes no key. Where it reads lines as the mapper wrote them, it writes them so too.
    pub(crate) fn of_combiner(spec: &JobDefinition) -> Self {
        let settings = &spec.settings;
        let reads_as_written =
            or_tab(&settings.map_output_separator) == or_tab(&settings.reduce_input_separator);
        if reads_as_written && settings.reduce_output_separator.is_none() {
            Self::of_mapper(spec)
        } else {
            Self::of_reducer(spec)
        }
    }

    fn new(fields: Option<usize>, separator: &Option<String>) -> Self {
        let separator = Finder::new(or_tab(separator)).into_owned();
        Self { fields: fields.unwrap_or(1), separator }
    }

    pub(crate) fn is_tab(&self) -> bool {
        self.separator.needle() == b"\t"
    }

    /// The key and the value of a line; with too few fields, all is key.
    pub(crate) fn split<'l>(&self, line: &'l [u8]) -> (&'l [u8], &'l [u8]) {
        let end = match (self.fields, self.separator.needle()) {
            (1, &[byte]) => memchr::memchr(byte, line),
            _ => self.separator.find_iter(line).nth(self.fields - 1),
        };
        end.map_or((line, &[]), |end| (&line[..end], &line[end + self.separator.needle().len()..]))
    }
}

/// The parts of keys that a job's `partition_by` or `sort_by` names.
pub(crate) struct KeyParts {
    separator: Finder<'static>,
    parts: Vec<KeyPart>,
}

impl KeyParts {
    pub(crate) fn of(spec: &JobDefinition, options: &Option<String>) -> Option<Self> {
        let parts = key_options::parse(options.as_ref()?)?;
        let separator =
            if spec.sorts_rows() { b"\t" } else { or_tab(&spec.settings.key_separator) };
        Some(Self { parts, separator: Finder::new(separator).into_owned() })
    }

    /// Those by which the job `sort` orders lines.
    pub(crate) fn of_sort(spec: &JobDefinition) -> Self {
        let numbered = |key| if let SortKey::Fields(part) = key { Some(part) } else { None };
        let parts = spec.sort_keys().into_iter().filter_map(numbered).collect();
        Self { parts, separator: Finder::new(or_tab(&spec.settings.key_separator)).into_owned() }
    }

    /// Makes `out` these parts of a key, one after the other.
    pub(crate) fn select(&self, key: &[u8], out: &mut Vec<u8>) {
        out.clear();
        for part in &self.parts {
            out.extend_from_slice(part.of(key, &self.separator));
        }
    }

    /// Makes `out` bytes that sort as the key is to sort.
    pub(crate) fn encode(&self, key: &[u8], out: &mut Vec<u8>) {
        out.clear();
        for part in &self.parts {
            part.encode(part.of(key, &self.separator), out);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_tab_ends_the_key() {
        let end =
            KeyEnd::of_mapper(&JobDefinition::new(crate::JobProgram::WordCount, Vec::new(), "out"));
        for (line, key, value) in [("a\tb\tc", "a", "b\tc"), ("abc", "abc", ""), ("\tv", "", "v")] {
            assert_eq!(end.split(line.as_bytes()), (key.as_bytes(), value.as_bytes()));
        }
    }
}
