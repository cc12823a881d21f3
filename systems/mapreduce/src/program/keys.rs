//! Keys of several fields, partitioned and sorted by parts of them: Hadoop's secondary sort.

use memchr::memmem::Finder;

use crate::api::key_options::{self, KeyPart};
use crate::api::{JobSpec, Setting};

/// Where the key ends in a line that a command writes.
pub(crate) struct KeyEnd {
    /// At least 1.
    fields: usize,
    separator: Finder<'static>,
}

impl KeyEnd {
    pub(crate) fn of_mapper(spec: &JobSpec) -> Self {
        Self::new(spec, Setting::MapKeyFields, Setting::MapOutputSeparator)
    }

    pub(crate) fn of_reducer(spec: &JobSpec) -> Self {
        Self::new(spec, Setting::ReduceKeyFields, Setting::ReduceOutputSeparator)
    }

    /// A combiner changes no key. Where it reads lines as the mapper wrote them, it writes them so too.
    pub(crate) fn of_combiner(spec: &JobSpec) -> Self {
        let reads_as_written = spec.separator(Setting::MapOutputSeparator)
            == spec.separator(Setting::ReduceInputSeparator);
        if reads_as_written && !spec.has(Setting::ReduceOutputSeparator) {
            Self::of_mapper(spec)
        } else {
            Self::of_reducer(spec)
        }
    }

    fn new(spec: &JobSpec, fields: Setting, separator: Setting) -> Self {
        let separator = Finder::new(spec.separator(separator)).into_owned();
        Self { fields: spec.number(fields).unwrap_or(1), separator }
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

/// The parts of keys that [`Setting::PartitionBy`] or [`Setting::SortBy`] names.
pub(crate) struct KeyParts {
    separator: Finder<'static>,
    parts: Vec<KeyPart>,
}

impl KeyParts {
    pub(crate) fn of(spec: &JobSpec, setting: Setting) -> Option<Self> {
        let parts = key_options::parse(spec.setting(setting)?)?;
        let separator =
            if spec.sorts_rows() { b"\t" } else { spec.separator(Setting::KeySeparator) };
        Some(Self { parts, separator: Finder::new(separator).into_owned() })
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
        let end = KeyEnd::of_mapper(&JobSpec::new(crate::Program::WordCount, Vec::new(), "out"));
        for (line, key, value) in [("a\tb\tc", "a", "b\tc"), ("abc", "abc", ""), ("\tv", "", "v")] {
            assert_eq!(end.split(line.as_bytes()), (key.as_bytes(), value.as_bytes()));
        }
    }
}
