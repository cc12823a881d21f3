//! What the guard of a service's orders says (`docs/decisions/0068-orders-behind-guards.md`).
//!
//! A guard lies beside what orders write, and changes in the same atomic step. It is copied with that data, also into
//! other clusters and back in time. So it counts only where an order may have been carried out before.

use core::fmt;

/// The last order that was carried out in a keyspace or a bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Guard {
    /// The order's number.
    pub number: u64,
    /// The token of the service that gave it. Guards from before format level 4 have none.
    pub service: Option<u64>,
    /// Drawn at random by the replica that carried it out, so that no other replica or history has the same guard:
    /// the next order of a batch is sent before this one has succeeded. Only beside a token.
    pub executor: Option<u64>,
}

/// Who may have carried out an order already.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tried {
    /// It was given under this primary, and no attempt can have succeeded.
    Never,
    /// It was given under this primary, and the fate of an attempt is unknown.
    ByThisPrimary {
        /// What this primary puts into its guards.
        executor: u64,
    },
    /// It waited when this primary took over. The one before may have carried out later orders, too.
    ByFormerPrimary,
}

impl Guard {
    /// Reads what [`Display`](fmt::Display) writes. Users can put anything under its key.
    pub fn parse(value: &[u8]) -> Option<Self> {
        let mut words = str::from_utf8(value).ok()?.split(' ');
        let number = words.next()?.parse().ok()?;
        let mut tokens = words.map(|word| u64::from_str_radix(word, 16));
        let service = tokens.next().transpose().ok()?;
        let executor = tokens.next().transpose().ok()?;
        Some(Self { number, service, executor })
    }

    /// Whether it proves that an order of a service was carried out.
    pub fn proves(self, service: u64, number: u64, tried: Tried) -> bool {
        if self.service.is_some_and(|other| other != service) {
            return false;
        }
        match tried {
            Tried::Never => false,
            Tried::ByThisPrimary { executor } => match self.executor {
                Some(found) => found == executor && self.number >= number,
                None => self.number == number,
            },
            Tried::ByFormerPrimary => self.number >= number,
        }
    }
}

impl fmt::Display for Guard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.number)?;
        for token in [self.service, self.executor].into_iter().flatten() {
            write!(f, " {token:016x}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString;

    use super::*;

    #[test]
    fn a_guard_has_its_format() {
        for (text, service, executor) in [
            ("12", None, None),
            ("12 00000000000000ff", Some(255), None),
            ("12 00000000000000ff 0000000000000010", Some(255), Some(16)),
        ] {
            let guard = Guard { number: 12, service, executor };
            assert_eq!(guard.to_string(), text);
            assert_eq!(Guard::parse(text.as_bytes()), Some(guard));
        }
        assert_eq!(Guard::parse(b"12 monkeys"), None);
    }

    #[test]
    fn a_guard_proves_only_what_may_have_been_done() {
        let proved = |service, number| {
            let guard = Guard { number: 50, service, executor: None };
            [Tried::Never, Tried::ByThisPrimary { executor: 1 }, Tried::ByFormerPrimary]
                .map(|tried| guard.proves(7, number, tried))
        };
        for service in [Some(7), None] {
            assert_eq!(proved(service, 49), [false, false, true]);
            assert_eq!(proved(service, 50), [false, true, true]);
            assert_eq!(proved(service, 51), [false; 3]);
        }
        assert_eq!(proved(Some(8), 50), [false; 3], "it is another service's");
    }

    #[test]
    fn a_batch_in_doubt_is_proved_only_by_a_guard_of_its_own_executor() {
        let guard = Guard { number: 50, service: Some(7), executor: Some(1) };
        let proved = |tried| [49, 50, 51].map(|number| guard.proves(7, number, tried));
        assert_eq!(proved(Tried::ByThisPrimary { executor: 1 }), [true, true, false]);
        assert_eq!(proved(Tried::ByThisPrimary { executor: 2 }), [false; 3]);
        assert_eq!(proved(Tried::ByFormerPrimary), [true, true, false]);
    }
}
