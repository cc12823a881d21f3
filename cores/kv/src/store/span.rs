//! The span of a request in the table's terms.

use core::ops::Bound;

use onefold_table_core::KeyRange;

use crate::KeySpan;

impl KeySpan {
    /// The same keys as a range of plain user keys.
    pub fn to_range(&self) -> KeyRange {
        match self {
            Self::One(key) => {
                KeyRange { start: Bound::Included(key.clone()), end: Bound::Included(key.clone()) }
            }
            Self::From(start) => {
                KeyRange { start: Bound::Included(start.clone()), end: Bound::Unbounded }
            }
            Self::Between { start, end } => KeyRange {
                start: Bound::Included(start.clone()),
                end: Bound::Excluded(end.max(start).clone()),
            },
        }
    }
}
