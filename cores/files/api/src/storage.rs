//! How a bucket's bytes are kept: as copies, or as the fragments of an erasure code.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::cmp::{Ordering, Reverse};
use core::fmt;
use core::str::FromStr;

use onefold_types::limits::CHUNK_REPLICAS;
use serde::{Deserialize, Serialize};

use super::FilesError;
use super::image::BucketPlace;

/// A Reed-Solomon code `K+M`: any K of its K + M fragments give the data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "Storage", into = "Storage")]
pub struct Code {
    data: u8,
    parity: u8,
}

impl Code {
    /// Most data fragments.
    pub const DATA_MAX: u8 = 16;
    /// Most parity fragments.
    pub const PARITY_MAX: u8 = 8;

    /// The code with at least two data fragments and one of parity.
    pub const fn new(data: u8, parity: u8) -> Option<Self> {
        match (data, parity) {
            (2..=Self::DATA_MAX, 1..=Self::PARITY_MAX) => Some(Self { data, parity }),
            _ => None,
        }
    }

    /// K.
    pub fn data(self) -> usize {
        self.data.into()
    }

    /// M: so many fragments may be lost.
    pub fn parity(self) -> usize {
        self.parity.into()
    }

    /// K + M.
    pub fn width(self) -> usize {
        self.data() + self.parity()
    }
}

impl TryFrom<Storage> for Code {
    type Error = &'static str;

    fn try_from(storage: Storage) -> Result<Self, Self::Error> {
        match storage {
            Storage::Code(code) => Ok(code),
            Storage::Copies | Storage::Auto => Err("a code is written K+M"),
        }
    }
}

impl From<Code> for Storage {
    fn from(code: Code) -> Self {
        Self::Code(code)
    }
}

impl fmt::Display for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}+{}", self.data, self.parity)
    }
}

/// A bucket's setting. Of two, the greater one is the safer in a cluster that is large enough for both.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
#[non_exhaustive]
pub enum Storage {
    /// Three copies.
    #[default]
    Copies,
    /// The code that suits the size of the cluster, and survives what three copies do.
    Auto,
    /// This code.
    Code(Code),
}

impl Storage {
    /// Reads the value of a bucket's setting. It is stored as text, since images carry it to other clusters.
    ///
    /// # Errors
    /// `Invalid` if it names no storage.
    #[doc(hidden)]
    pub fn from_setting(value: &[u8]) -> Result<Self, FilesError> {
        String::from_utf8_lossy(value).parse()
    }
}

impl Ord for Storage {
    fn cmp(&self, other: &Self) -> Ordering {
        // The losses that are survived; then, among how few disks they have to happen.
        let safety = |storage: &Self| match storage {
            Self::Copies => (CHUNK_REPLICAS - 1, Reverse(0)),
            Self::Auto => (CHUNK_REPLICAS - 1, Reverse(1)),
            Self::Code(code) => (code.parity(), Reverse(code.data)),
        };
        safety(self).cmp(&safety(other))
    }
}

impl PartialOrd for Storage {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// Without a code, copies.
impl From<Option<Code>> for Storage {
    fn from(code: Option<Code>) -> Self {
        code.map_or(Self::Copies, Self::Code)
    }
}

impl fmt::Display for Storage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Copies => f.write_str("copies"),
            Self::Auto => f.write_str("auto"),
            Self::Code(code) => code.fmt(f),
        }
    }
}

impl FromStr for Storage {
    type Err = FilesError;

    fn from_str(text: &str) -> Result<Self, FilesError> {
        let code = || {
            let (data, parity) = text.split_once('+').filter(|(_, it)| !it.starts_with('+'))?;
            Code::new(data.parse().ok()?, parity.parse().ok()?)
        };
        match text {
            "copies" => Ok(Self::Copies),
            "auto" => Ok(Self::Auto),
            _ => code().map(Self::Code).ok_or_else(|| no_storage(text)),
        }
    }
}

impl TryFrom<String> for Storage {
    type Error = FilesError;

    fn try_from(text: String) -> Result<Self, FilesError> {
        text.parse()
    }
}

impl From<Storage> for String {
    fn from(storage: Storage) -> Self {
        storage.to_string()
    }
}

fn no_storage(text: &str) -> FilesError {
    let reason = format!(
        "{text:?} is not a storage setting; give copies, auto, or K+M with 2 to {} data and 1 to {} \
         parity fragments, such as 4+2",
        Code::DATA_MAX,
        Code::PARITY_MAX
    );
    FilesError::Invalid { reason }
}

/// How many of each may fail, whichever they are, with files still read and written. The four do not add up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[expect(missing_docs, reason = "each counts what it is named for")]
#[non_exhaustive]
pub struct Tolerance {
    pub disks: u32,
    pub nodes: u32,
    pub racks: u32,
    pub zones: u32,
}

impl Tolerance {
    /// From its fields.
    #[doc(hidden)]
    pub fn new(disks: u32, nodes: u32, racks: u32, zones: u32) -> Self {
        Self { disks, nodes, racks, zones }
    }

    /// What both survive.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        Self {
            disks: self.disks.min(other.disks),
            nodes: self.nodes.min(other.nodes),
            racks: self.racks.min(other.racks),
            zones: self.zones.min(other.zones),
        }
    }

    /// Whether it survives all that the other one does.
    pub fn covers(self, other: Self) -> bool {
        self.and(other) == other
    }
}

/// As in `2 disks, 2 nodes or 1 rack`.
impl fmt::Display for Tolerance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let all = [
            (self.disks, "disk"),
            (self.nodes, "node"),
            (self.racks, "rack"),
            (self.zones, "zone"),
        ];
        let some = all.into_iter().filter(|(count, _)| *count > 0);
        let named = some
            .map(|(count, what)| format!("{count} {what}{}", if count == 1 { "" } else { "s" }));
        match &Vec::from_iter(named)[..] {
            [] => f.write_str("no disk"),
            [one] => f.write_str(one),
            [first @ .., last] => write!(f, "{} or {last}", first.join(", ")),
        }
    }
}

/// What a setting means in the cluster as it is now.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct StorageInfo {
    /// The setting.
    pub storage: Storage,
    /// The code that new data gets; none for copies.
    pub code: Option<Code>,
    /// What that data survives.
    pub tolerance: Tolerance,
    /// Why the code of the setting cannot be used, and what to do.
    pub problem: Option<String>,
}

impl StorageInfo {
    /// From its fields.
    #[doc(hidden)]
    pub fn new(
        storage: Storage,
        code: Option<Code>,
        tolerance: Tolerance,
        problem: Option<String>,
    ) -> Self {
        Self { storage, code, tolerance, problem }
    }
}

/// The sealed chunks that have one setting and one code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ClassUsage {
    /// What their buckets want.
    pub storage: Storage,
    /// Their code; none for copies.
    pub code: Option<Code>,
    /// The code that they are to have.
    pub target: Option<Code>,
    /// Bytes of their data.
    pub bytes: u64,
}

impl ClassUsage {
    /// From its fields.
    #[doc(hidden)]
    pub fn new(storage: Storage, code: Option<Code>, target: Option<Code>, bytes: u64) -> Self {
        Self { storage, code, target, bytes }
    }
}

/// How the cluster's file data is kept, and what it survives.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Redundancy {
    /// What may still fail; nothing without data in chunks.
    pub tolerance: Option<Tolerance>,
    /// Chunks that cannot be read now.
    pub unavailable_chunks: u64,
    /// All sealed chunks.
    pub classes: Vec<ClassUsage>,
    /// The codes that buckets ask for and that the cluster is too small for, each with what to do.
    pub problems: Vec<String>,
}

impl Redundancy {
    /// Bytes of data that wait for another code.
    pub fn bytes_to_recode(&self) -> u64 {
        self.classes.iter().filter(|it| it.code != it.target).map(|it| it.bytes).sum()
    }
}

/// Some of the files of a bucket that cannot be read.
#[derive(Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FilesPage {
    /// Their paths; an older version is named behind its path.
    pub paths: Vec<String>,
    /// Where the search goes on.
    pub next: Option<BucketPlace>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_read_as_they_are_written_and_order_by_safety() {
        let texts = ["8+1", "2+1", "4+2", "2+2", "auto", "copies", "6+3", "16+8"];
        let all = texts.map(|text| text.parse::<Storage>().unwrap());
        assert!(all.is_sorted_by(|a, b| a < b));
        assert_eq!(all.map(|it| it.to_string()), texts);
        for bad in ["", "1+1", "2+0", "17+1", "2+9", "4", "4++2", "+4+2", "4+2+1", "300+2"] {
            assert!(bad.parse::<Storage>().is_err(), "{bad}");
        }
        assert!(postcard::from_bytes::<Code>(b"\x04auto").is_err());
    }
}
