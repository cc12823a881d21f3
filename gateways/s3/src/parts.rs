//! What is kept of the parts of which an object was made: sizes and checksums, as headers among its
//! attributes that are never shown.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use onefold_files::limits::PART_NUMBER_MAX;
use onefold_files::{Attributes, FileInfo};

use crate::checksums::{Algorithm, encode};

const SIZES_HEADER: &str = "x-onefold-part-sizes";
pub(crate) const CHECKSUMS_HEADER: &str = "x-onefold-part-checksums";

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
    pub(crate) fn of(info: &FileInfo) -> Option<Self> {
        let mut sizes = Vec::new();
        for run in info.attributes.headers.get(SIZES_HEADER)?.split(',') {
            let (size, count) = run.split_once('x').unwrap_or((run, "1"));
            let (size, count): (u64, u16) = (size.parse().ok()?, count.parse().ok()?);
            sizes.extend(std::iter::repeat_n(size, count.into()));
        }
        let is_all = sizes.iter().sum::<u64>() == info.size;
        (is_all && sizes.len() <= PART_NUMBER_MAX.into()).then_some(Self(sizes))
    }

    /// As they are kept: runs of `SIZE` or `SIZExCOUNT`. `None` when that is long, as no client
    /// makes it that does not mean to.
    pub(crate) fn to_header(&self) -> Option<(String, String)> {
        let runs = self.0.chunk_by(|left, right| left == right);
        let runs = runs.map(|run| match run.len() {
            1 => run[0].to_string(),
            count => format!("{}x{count}", run[0]),
        });
        let text = runs.collect::<Vec<_>>().join(",");
        (text.len() <= SIZES_BYTES_MAX).then(|| (SIZES_HEADER.to_owned(), text))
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

/// The checksums of the parts of which an object was made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PartChecksums {
    pub(crate) algorithm: Algorithm,
    /// In the order of the parts, in base 64.
    pub(crate) values: Vec<String>,
}

impl PartChecksums {
    /// As they were kept with an object, if they were.
    pub(crate) fn of(attributes: &Attributes) -> Option<Self> {
        let (name, values) = attributes.headers.get(CHECKSUMS_HEADER)?.split_once(' ')?;
        let algorithm = Algorithm::from_name(name)?;
        let bytes = STANDARD.decode(values).ok()?;
        let values = bytes.chunks_exact(algorithm.bytes()).map(encode).collect();
        Some(Self { algorithm, values })
    }

    /// The checksum of the part at this position, from 1, if it was kept.
    pub(crate) fn of_part(attributes: &Attributes, number: u16) -> Option<(Algorithm, String)> {
        let Self { algorithm, mut values } = Self::of(attributes)?;
        let at = usize::from(number).checked_sub(1).filter(|at| *at < values.len())?;
        Some((algorithm, values.swap_remove(at)))
    }

    /// As they are kept: the algorithm's name and all values as one. `None` when that is long.
    pub(crate) fn to_header(&self) -> Option<(String, String)> {
        let values = self.values.iter().map(|value| STANDARD.decode(value).ok());
        let bytes = values.collect::<Option<Vec<_>>>()?.concat();
        let text = format!("{} {}", self.algorithm.name(), encode(&bytes));
        (text.len() <= CHECKSUMS_BYTES_MAX).then(|| (CHECKSUMS_HEADER.to_owned(), text))
    }
}

#[cfg(test)]
mod tests {
    use onefold_types::Timestamp;

    use super::*;

    fn kept(header: (String, String)) -> Attributes {
        Attributes { headers: [header].into(), ..Attributes::default() }
    }

    #[test]
    fn part_sizes_are_kept_in_runs() {
        let sizes = PartSizes::new([8, 8, 8, 5]);
        let header = sizes.to_header().unwrap();
        assert_eq!(header.1, "8x3,5");
        let info = |size: u64| FileInfo {
            size,
            etag: String::new(),
            modified: Timestamp(0),
            attributes: kept(header.clone()),
        };
        assert_eq!(PartSizes::of(&info(30)), None, "something was appended");
        let kept = PartSizes::of(&info(29)).unwrap();
        assert_eq!(kept, sizes);
        assert_eq!((kept.range(1), kept.range(4)), (Some(0..8), Some(24..29)));
        assert_eq!((kept.range(0), kept.range(5)), (None, None));
        assert_eq!(PartSizes::new(0..10_000).to_header(), None);
    }

    #[test]
    fn part_checksums_are_kept_while_they_are_few() {
        let checksums = |count: usize| PartChecksums {
            algorithm: Algorithm::Crc32,
            values: (0..count).map(|at| encode(&(at as u32).to_be_bytes())).collect(),
        };
        let few = checksums(1000);
        assert_eq!(PartChecksums::of(&kept(few.to_header().unwrap())), Some(few));
        assert_eq!(checksums(2000).to_header(), None);
    }
}
