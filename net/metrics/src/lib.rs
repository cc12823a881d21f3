//! The metrics of one scrape, encoded by `prometheus-client` in Prometheus' text format 0.0.4.
//!
//! ```text
//! a request ──► atomics in the subject's crate ──► its status ──► Scrape ──► text
//!               relaxed additions                  read for each scrape
//! ```
//!
//! Subjects do not record into the library's own types: its histograms and labelled families take a
//! lock for each observation, and cores have no `std`. So nothing here is on the path of a request.
//!
//! Internal to Onefold: this crate's API may change in any release.
//!
//! Internal to Onefold: this crate has no stable API.

mod family;
pub mod process;

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;

use onefold_types::DurationCounts;
use prometheus_client::metrics::MetricType;

use family::{Family, Labels, Sample, Value};

pub use family::Number;
pub use prometheus_client::encoding::prometheus_text::CONTENT_TYPE;

/// The samples of one scrape, grouped into metric families.
#[derive(Debug, Default)]
pub struct Scrape {
    families: BTreeMap<String, Family>,
}

impl Scrape {
    /// The scope without a prefix or labels.
    pub fn root(&mut self) -> Scope<'_> {
        Scope { scrape: self, prefix: String::new(), labels: Labels::default() }
    }

    /// The response to the scrape, of type [`CONTENT_TYPE`], with the families in order of name.
    pub fn encode(self) -> String {
        self.families.into_values().map(Family::encode).collect()
    }
}

/// Adds samples to a [`Scrape`] under a common name prefix and common labels.
///
/// Names are given as they are exposed, with `_total` and the unit. The first sample of a name sets
/// the family's type and help.
#[derive(Debug)]
pub struct Scope<'a> {
    scrape: &'a mut Scrape,
    prefix: String,
    labels: Labels,
}

impl Scope<'_> {
    /// A scope whose names also have `prefix` and an underscore in front.
    pub fn prefixed(&mut self, prefix: &str) -> Scope<'_> {
        let prefix = format!("{}{prefix}_", self.prefix);
        Scope { scrape: self.scrape, prefix, labels: Arc::clone(&self.labels) }
    }

    /// A scope whose samples also have these labels. Values may be any text; they are escaped.
    /// Each distinct value is a time series, so the caller must bound their number.
    pub fn labelled(&mut self, labels: &[(&'static str, &dyn Display)]) -> Scope<'_> {
        let added = labels.iter().map(|(name, value)| (*name, value.to_string()));
        let labels = self.labels.iter().cloned().chain(added).collect();
        Scope { scrape: self.scrape, prefix: self.prefix.clone(), labels }
    }

    /// Adds a number that only rises while the process lives.
    pub fn counter(&mut self, name: &str, help: &'static str, value: impl Into<Number>) {
        self.add(name, help, MetricType::Counter, Value::Number(value.into()));
    }

    /// Adds a number that may rise and fall.
    pub fn gauge(&mut self, name: &str, help: &'static str, value: impl Into<Number>) {
        self.add(name, help, MetricType::Gauge, Value::Number(value.into()));
    }

    /// Adds a histogram of durations, in seconds.
    pub fn histogram(&mut self, name: &str, help: &'static str, durations: &DurationCounts) {
        self.add(name, help, MetricType::Histogram, Value::Durations(Box::new(*durations)));
    }

    /// Adds rows of name, help and value: counters if the name ends in `_total`, otherwise gauges.
    pub fn table(&mut self, rows: &[(&str, &'static str, u64)]) {
        for &(name, help, value) in rows {
            if name.ends_with(family::COUNTER_SUFFIX) {
                self.counter(name, help, value);
            } else {
                self.gauge(name, help, value);
            }
        }
    }

    fn add(&mut self, name: &str, help: &'static str, kind: MetricType, value: Value) {
        let entry = self.scrape.families.entry(format!("{}{name}", self.prefix));
        let family = entry.or_insert_with_key(|name| Family::new(name.clone(), help, kind));
        family.push(kind, Sample { labels: Arc::clone(&self.labels), value });
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use onefold_types::DurationHistogram;

    use super::*;

    fn lines(add: impl FnOnce(&mut Scope)) -> Vec<String> {
        let mut scrape = Scrape::default();
        add(&mut scrape.root());
        scrape.encode().lines().map(str::to_owned).collect()
    }

    #[test]
    fn samples_of_one_name_form_one_family_in_whatever_order_they_are_added() {
        let lines = lines(|scope| {
            let mut scope = scope.prefixed("x");
            let mut scope = scope.labelled(&[("node", &1)]);
            for (group, value) in [("a", 1), ("b", u64::MAX)] {
                let rows = [("term", "Term.", value), ("reads_total", "Reads.", value)];
                scope.labelled(&[("group", &group)]).table(&rows);
            }
        });
        let expected = [
            "# HELP x_reads_total Reads.",
            "# TYPE x_reads_total counter",
            r#"x_reads_total{node="1",group="a"} 1"#,
            r#"x_reads_total{node="1",group="b"} 18446744073709551615"#,
            "# HELP x_term Term.",
            "# TYPE x_term gauge",
            r#"x_term{node="1",group="a"} 1"#,
            r#"x_term{node="1",group="b"} 18446744073709551615"#,
        ];
        assert_eq!(lines, expected);
    }

    #[test]
    fn names_stay_as_given_where_they_break_the_convention_for_total() {
        let lines = lines(|scope| {
            scope.gauge("keys_total", "Keys.", 3_u64);
            scope.labelled(&[("of", &"success_total")]).counter("success", "Successes.", 0.5);
        });
        let expected = [
            "# HELP keys_total Keys.",
            "# TYPE keys_total gauge",
            "keys_total 3",
            "# HELP success Successes.",
            "# TYPE success counter",
            r#"success{of="success_total"} 0.5"#,
        ];
        assert_eq!(lines, expected);
    }

    #[test]
    fn label_values_are_escaped() {
        let lines =
            lines(|scope| scope.labelled(&[("name", &"a\"} 1\n\\")]).gauge("x", "X.", true));
        assert_eq!(lines[2..], [r#"x{name="a\"} 1\n\\"} 1"#]);
    }

    #[test]
    fn the_buckets_of_a_histogram_are_cumulative() {
        let histogram = DurationHistogram::default();
        for milliseconds in [1, 3, 60_000] {
            histogram.add(Duration::from_millis(milliseconds));
        }
        let lines = lines(|scope| scope.histogram("x", "Help.", &histogram.counts()));
        assert_eq!(lines[..2], ["# HELP x Help.", "# TYPE x histogram"]);
        assert_eq!(lines[2], "x_bucket{le=\"0.001\"} 1");
        assert_eq!(lines[4], "x_bucket{le=\"0.004\"} 2");
        assert_eq!(lines[15], "x_bucket{le=\"8.192\"} 2");
        assert_eq!(lines[16..], ["x_bucket{le=\"+Inf\"} 3", "x_sum 60.004", "x_count 3"]);
    }

    #[test]
    fn the_system_reports_on_this_process() {
        let lines = lines(process::collect);
        let value = |name: &str| -> f64 {
            let prefix = format!("process_{name} ");
            let value = lines.iter().find_map(|line| line.strip_prefix(&prefix)).expect(name);
            value.parse().expect("a number")
        };
        assert!(value("cpu_seconds_total") >= 0.0);
        for name in ["resident_memory_bytes", "start_time_seconds", "open_fds", "max_fds"] {
            assert!(value(name) > 0.0, "{name}");
        }
    }
}
