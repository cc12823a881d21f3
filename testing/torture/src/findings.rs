//! What the judges of the workloads collect.

use std::collections::BTreeMap;

use onefold_checker::{Guarantee, Violation};

/// What is wrong, each promise told once with the number of its breaches.
#[derive(Default)]
pub struct Findings(BTreeMap<Guarantee, (u64, String)>);

impl Findings {
    /// Notes a breach; `what` describes the first one.
    pub fn add(&mut self, promise: Guarantee, what: impl FnOnce() -> String) {
        self.0.entry(promise).or_insert_with(|| (0, what())).0 += 1;
    }

    /// Notes a breach unless the promise is kept.
    pub fn check(&mut self, promise: Guarantee, is_kept: bool, what: impl FnOnce() -> String) {
        if !is_kept {
            self.add(promise, what);
        }
    }

    pub fn into_violations(self) -> Vec<Violation> {
        let into_violation = |(promise, (count, what)): (Guarantee, (u64, String))| {
            let what = match count {
                1 => what,
                _ => format!("{what} (and {} more like it)", count - 1),
            };
            Violation { promise, what, evidence: Vec::new() }
        };
        self.0.into_iter().map(into_violation).collect()
    }
}
