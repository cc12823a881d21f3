//! The guard on deletions. A source that comes back on an empty volume answers as one whose files were deleted, and the
//! target then has the last copy.

/// Fewer surplus items than this are no surprise by their number.
const SURPRISE_MIN: u64 = 10;

/// What becomes of the target's items that the source lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Deletions {
    /// They stay.
    Keep,
    /// They are removed, unless the source is empty and they are several.
    UnlessSourceIsEmpty,
    /// They are removed, unless they are more than a quarter of the target, or the source is empty.
    UnlessMany,
    /// They are removed, unless they are more than a quarter of the target, or several and all of it.
    UnlessManyOrAll,
    /// They are removed, however many they are.
    Always,
}

/// What a comparison has counted.
#[derive(Clone, Copy, Debug, Default)]
pub struct Census {
    /// The items of the source.
    pub source: u64,
    /// The items of the target.
    pub target: u64,
    /// The items of the target that the source lacks.
    pub surplus: u64,
}

impl Deletions {
    /// Whether a person has to confirm that the surplus goes.
    pub fn need_confirmation(self, census: Census) -> bool {
        let Census { source, target, surplus } = census;
        let is_many = surplus >= SURPRISE_MIN && surplus > target / 4;
        match self {
            Self::Keep | Self::Always => false,
            Self::UnlessSourceIsEmpty => source == 0 && surplus > 1,
            Self::UnlessMany => is_many || source == 0 && surplus > 0,
            Self::UnlessManyOrAll => is_many || surplus > 1 && surplus >= target,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_policy_stops_at_what_it_names() {
        let policies =
            [Deletions::UnlessSourceIsEmpty, Deletions::UnlessMany, Deletions::UnlessManyOrAll];
        for (source, target, surplus, stops) in [
            (0, 0, 0, [false, false, false]),
            (0, 1, 1, [false, true, false]),
            (0, 2, 2, [true, true, true]),
            (2, 2, 2, [false, false, true]),
            (1, 10, 9, [false, false, false]),
            (1, 11, 10, [false, true, true]),
            (750, 1000, 250, [false, false, false]),
            (749, 1000, 251, [false, true, true]),
        ] {
            let census = Census { source, target, surplus };
            assert_eq!(
                policies.map(|policy| policy.need_confirmation(census)),
                stops,
                "{census:?}"
            );
            assert!(!Deletions::Always.need_confirmation(census));
        }
    }
}
