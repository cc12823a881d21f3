//! What seeds did, summed up in the same way for every world.

use std::fmt;

/// What seeds of some world did, one or many.
pub trait Summary: Default + fmt::Display {
    /// Adds what other seeds did.
    fn add(&mut self, other: &Self);
    /// Virtual time that passed.
    fn simulated_seconds(&self) -> u64;
    /// Branches and faults that never came.
    fn missed(&self) -> Vec<&'static str>;
}

/// One field of such a summary.
pub(crate) trait Figure {
    fn add(&mut self, other: &Self);
    fn show(&self, label: &str, f: &mut fmt::Formatter<'_>) -> fmt::Result;
}

impl Figure for u64 {
    fn add(&mut self, other: &Self) {
        *self += other;
    }

    fn show(&self, label: &str, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{self:>12}  {label}")
    }
}

/// Declares a world's `Totals`: its [`Figure`]s with their labels, and the `Faults` and `Coverage` in scope.
macro_rules! totals {
    ($($field:ident: $figure:ty = $label:literal,)*) => {
        /// What seeds did, one or many.
        #[derive(Clone, Debug, Default)]
        pub struct Totals {
            $(#[doc = concat!("How many ", $label, ".")] pub $field: $figure,)*
            /// Faults injected.
            pub faults: Faults,
            /// Rare branches taken.
            pub coverage: Coverage,
        }

        impl Totals {
            /// Adds what other seeds did.
            pub fn merge(&mut self, other: &Self) {
                $($crate::totals::Figure::add(&mut self.$field, &other.$field);)*
                self.faults.merge(&other.faults);
                self.coverage.merge(&other.coverage);
            }
        }

        impl $crate::Summary for Totals {
            fn add(&mut self, other: &Self) {
                self.merge(other);
            }

            fn simulated_seconds(&self) -> u64 {
                self.simulated_seconds
            }

            fn missed(&self) -> Vec<&'static str> {
                let branches = self.coverage.missed().into_iter().map(|branch| branch.name());
                branches.chain(self.faults.missed().into_iter().map(|fault| fault.name())).collect()
            }
        }

        impl std::fmt::Display for Totals {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                $($crate::totals::Figure::show(&self.$field, $label, f)?;)*
                writeln!(f, "{:>12}  faults injected", self.faults.total())?;
                write!(f, "\nfaults\n{}\nrare branches\n{}", self.faults, self.coverage)
            }
        }
    };
}

pub(crate) use totals;
