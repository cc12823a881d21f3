//! One metric family, as a collector of `prometheus-client`.

use std::fmt;
use std::sync::Arc;

use onefold_types::{BUCKET_BOUNDS_SECONDS, DurationCounts};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, MetricEncoder, NoLabelSet, prometheus_text};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::Registry;

/// What the library appends to the name of every counter.
pub(crate) const COUNTER_SUFFIX: &str = "_total";

/// The value of a counter or a gauge. Integers stay exact, and are written without a decimal point.
#[derive(Clone, Copy, Debug)]
pub enum Number {
    /// A count, a size, or 0 and 1 for no and yes.
    Integer(u64),
    /// Seconds with their fraction.
    Float(f64),
}

impl From<u64> for Number {
    fn from(value: u64) -> Self {
        Self::Integer(value)
    }
}

impl From<usize> for Number {
    fn from(value: usize) -> Self {
        Self::Integer(value as u64)
    }
}

impl From<bool> for Number {
    fn from(value: bool) -> Self {
        Self::Integer(value.into())
    }
}

impl From<f64> for Number {
    fn from(value: f64) -> Self {
        Self::Float(value)
    }
}

/// Names and values, shared by the samples of a scope.
pub(crate) type Labels = Arc<[(&'static str, String)]>;

#[derive(Debug)]
pub(crate) enum Value {
    Number(Number),
    Durations(Box<DurationCounts>),
}

#[derive(Debug)]
pub(crate) struct Sample {
    pub(crate) labels: Labels,
    pub(crate) value: Value,
}

/// The samples that share a name.
#[derive(Debug)]
pub(crate) struct Family {
    name: String,
    help: &'static str,
    kind: MetricType,
    samples: Vec<Sample>,
}

impl Family {
    pub(crate) fn new(name: String, help: &'static str, kind: MetricType) -> Self {
        Self { name, help, kind, samples: Vec::new() }
    }

    pub(crate) fn push(&mut self, kind: MetricType, sample: Sample) {
        debug_assert_eq!(kind, self.kind, "{} has samples of two types", self.name);
        self.samples.push(sample);
    }

    pub(crate) fn encode(self) -> String {
        let lacks_suffix = self.kind == MetricType::Counter && !self.name.ends_with(COUNTER_SUFFIX);
        let bare_name = lacks_suffix.then(|| self.name.clone());
        let (mut registry, mut text) = (Registry::default(), String::new());
        registry.register_collector(Box::new(self));
        prometheus_text::encode(&mut text, &registry).expect("writing to a String cannot fail");
        let Some(name) = bare_name else { return text };
        // Two of etcd's counters have no suffix, and the library has no way to leave it out. The
        // name is the first thing in each line that can match.
        let suffixed = format!("{name}{COUNTER_SUFFIX}");
        text.split_inclusive('\n').map(|line| line.replacen(&suffixed, &name, 1)).collect()
    }
}

impl Collector for Family {
    fn encode(&self, mut encoder: DescriptorEncoder) -> fmt::Result {
        let name = match self.kind {
            MetricType::Counter => self.name.strip_suffix(COUNTER_SUFFIX).unwrap_or(&self.name),
            _ => &self.name,
        };
        let mut family = encoder.encode_descriptor(name, self.help, None, self.kind)?;
        for Sample { labels, value } in &self.samples {
            encode_value(&mut family.encode_family(&labels.as_ref())?, self.kind, value)?;
        }
        Ok(())
    }
}

fn encode_value(encoder: &mut MetricEncoder, kind: MetricType, value: &Value) -> fmt::Result {
    match (kind, value) {
        (MetricType::Counter, Value::Number(Number::Integer(value))) => {
            encoder.encode_counter::<NoLabelSet, _, u64>(value, None)
        }
        (MetricType::Counter, Value::Number(Number::Float(value))) => {
            encoder.encode_counter::<NoLabelSet, _, u64>(value, None)
        }
        (_, Value::Number(Number::Integer(value))) => encoder.encode_gauge(value),
        (_, Value::Number(Number::Float(value))) => encoder.encode_gauge(value),
        (_, Value::Durations(durations)) => {
            let bounds = BUCKET_BOUNDS_SECONDS.into_iter().chain([f64::INFINITY]);
            let buckets: Vec<_> = bounds.zip(durations.buckets).collect();
            let (sum, count) = (durations.sum.as_secs_f64(), durations.buckets.iter().sum());
            encoder.encode_histogram::<NoLabelSet>(sum, count, &buckets, None)
        }
    }
}
