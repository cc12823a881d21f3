//! The ids that imported delete markers had in their source.
//!
//! A delete marker has no headers, so the version that it hides lists its id, beside the time that tells it from
//! the key's other markers.

use onefold_files::FileInfo;
use onefold_files::import::origin;
use onefold_types::Timestamp;

/// The header with the ids of the markers that hide a version.
pub const MARKER_IDS_HEADER: &str = onefold_files::attributes::names::MARKER_IDS;

/// The value of that header; none without markers. No id may contain a space.
pub fn marker_ids_header(markers: &[(Timestamp, &str)]) -> Option<String> {
    let entries = Vec::from_iter(markers.iter().map(|(time, id)| format!("{}={id}", time.0)));
    (!entries.is_empty()).then(|| entries.join(" "))
}

/// When the delete marker with this id was made, if it hides this version.
pub(crate) fn marker_time(key: &str, hidden: &FileInfo, id: &str) -> Option<Timestamp> {
    // A copy may have the header of its original.
    origin(key, hidden)?;
    let header = hidden.attributes.headers.get(MARKER_IDS_HEADER)?;
    let mut entries = header.split(' ').filter_map(|entry| entry.split_once('='));
    let (time, _) = entries.find(|(_, listed)| *listed == id)?;
    time.parse().ok().map(Timestamp)
}
