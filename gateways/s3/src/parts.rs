//! What is kept of the parts of which an object was made: sizes and checksums, as headers among its
//! attributes that are never shown.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use onefold_files::attributes::{Value, names};
use onefold_files::limits::PART_NUMBER_MAX;
use onefold_files::{Attributes, FileInfo};

use crate::checksums::{Algorithm, encode};

/// Longest list of sizes that is kept.
const SIZES_BYTES_MAX: usize = 4 << 10;
/// Longest list of checksums that is kept: some 500 parts with a CRC64NVME, 140 with a SHA256.
const CHECKSUMS_BYTES_MAX: usize = 6 << 10;

/// The sizes of the parts of which an object was made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PartSizes(Vec<u64>);

impl PartSizes {
    /// Sizes in the order of the parts.
    pub(crate) fn new(sizes: impl IntoIterator<Item = u64>) -> Self {
        Self(sizes.into_iter().collect())
    }

    /// As they were kept with an object, if they were, and nothing was appended to it since.
    pub(crate) fn of_object(info: &FileInfo) -> Option<Self> {
        let sizes = Self::of(&info.attributes)?;
        (sizes.0.iter().sum::<u64>() == info.size).then_some(sizes)
    }

    /// Whether they are regular enough to be kept, as those of any client are that does not mean otherwise.
    pub(crate) fn is_storable(&self) -> bool {
        self.runs().len() <= SIZES_BYTES_MAX
    }

    fn runs(&self) -> String {
        let runs = self.0.chunk_by(|left, right| left == right);
        let runs = runs.map(|run| match run.len() {
            1 => run[0].to_string(),
            count => format!("{}x{count}", run[0]),
        });
        runs.collect::<Vec<_>>().join(",")
    }

    pub(crate) fn count(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn sizes(&self) -> &[u64] {
        &self.0
    }

    /// The bytes of the part with this place, from 1.
    pub(crate) fn range(&self, number: u16) -> Option<std::ops::Range<u64>> {
        let at = usize::from(number).checked_sub(1)?;
        let size = self.0.get(at)?;
        let start: u64 = self.0[..at].iter().sum();
        Some(start..start + size)
    }
}

impl Value<1> for PartSizes {
    const HEADERS: [&'static str; 1] = [names::PART_SIZES];

    fn decode([runs]: [&str; 1]) -> Option<Self> {
        let mut sizes = Vec::new();
        for run in runs.split(',') {
            let (size, count) = run.split_once('x').unwrap_or((run, "1"));
            let count: u16 = count.parse().ok()?;
            sizes.extend(std::iter::repeat_n(size.parse::<u64>().ok()?, count.into()));
            if sizes.len() > PART_NUMBER_MAX.into() {
                return None;
            }
        }
        Some(Self(sizes))
    }

    fn encode(self) -> [String; 1] {
        [self.runs()]
    }
}

/// The checksums of the parts of which an object was made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PartChecksums {
    pub(crate) algorithm: Algorithm,
    /// In the order of the parts, in base 64.
    pub(crate) values: Vec<String>,
}

impl PartChecksums {
    /// The checksum of the part at this position, from 1, if it was kept.
    pub(crate) fn of_part(attributes: &Attributes, number: u16) -> Option<(Algorithm, String)> {
        let Self { algorithm, mut values } = Self::of(attributes)?;
        let at = usize::from(number).checked_sub(1).filter(|at| *at < values.len())?;
        Some((algorithm, values.swap_remove(at)))
    }

    /// Whether they are few enough to be kept.
    pub(crate) fn is_storable(&self) -> bool {
        self.text().is_some_and(|text| text.len() <= CHECKSUMS_BYTES_MAX)
    }

    /// The algorithm's name and all values as one, unless a value is malformed.
    fn text(&self) -> Option<String> {
        let values = self.values.iter().map(|value| STANDARD.decode(value).ok());
        let bytes = values.collect::<Option<Vec<_>>>()?.concat();
        Some(format!("{} {}", self.algorithm.name(), encode(&bytes)))
    }
}

impl Value<1> for PartChecksums {
    const HEADERS: [&'static str; 1] = [names::PART_CHECKSUMS];

    fn decode([text]: [&str; 1]) -> Option<Self> {
        let (name, values) = text.split_once(' ')?;
        let algorithm = Algorithm::from_name(name)?;
        let bytes = STANDARD.decode(values).ok()?;
        let values = bytes.chunks_exact(algorithm.bytes()).map(encode).collect();
        Some(Self { algorithm, values })
    }

    fn encode(self) -> [String; 1] {
        [self.text().unwrap_or_default()]
    }
}

#[cfg(test)]
mod tests {
    use onefold_types::Timestamp;

    use super::*;

    fn kept(value: impl Value<1>) -> Attributes {
        let mut attributes = Attributes::default();
        value.store(&mut attributes);
        attributes
    }

    #[test]
    fn part_sizes_are_kept_in_runs() {
        let sizes = PartSizes::new([8, 8, 8, 5]);
        assert_eq!(sizes.runs(), "8x3,5");
        let info = |size: u64| FileInfo {
            size,
            etag: String::new(),
            modified: Timestamp(0),
            attributes: kept(sizes.clone()),
        };
        assert_eq!(PartSizes::of_object(&info(30)), None, "something was appended");
        let kept = PartSizes::of_object(&info(29)).unwrap();
        assert_eq!(kept, sizes);
        assert_eq!((kept.range(1), kept.range(4)), (Some(0..8), Some(24..29)));
        assert_eq!((kept.range(0), kept.range(5)), (None, None));
        assert!(!PartSizes::new(0..10_000).is_storable());
    }

    #[test]
    fn part_checksums_are_kept_while_they_are_few() {
        let checksums = |count: usize| PartChecksums {
            algorithm: Algorithm::Crc32,
            values: (0..count).map(|at| encode(&(at as u32).to_be_bytes())).collect(),
        };
        let few = checksums(1000);
        assert!(few.is_storable() && !checksums(2000).is_storable());
        assert_eq!(PartChecksums::of(&kept(few.clone())), Some(few));
    }
}
