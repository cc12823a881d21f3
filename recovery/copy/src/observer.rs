//! What a run tells its caller while it lasts.

use serde::Serialize;

use crate::Report;

/// Whoever shows a run to a person. What it is told may contain names that others have chosen.
pub trait Observer: Send + Sync {
    /// A line that needs no answer.
    fn notice(&self, _line: &str) {}

    /// A dry run would take this step.
    fn planned(&self, _step: &Step) {}

    /// A run that follows its source has compared all of it, and now waits for changes.
    fn compared(&self, _report: &Report) {}

    /// Begins to show how far some work is, until the gauge is dropped.
    fn gauge(&self, _label: &str, _unit: Unit) -> Box<dyn Gauge> {
        Box::new(Silent)
    }
}

/// The progress of some work.
pub trait Gauge: Send {
    /// Says what is done of how much.
    fn set(&mut self, _done: u64, _total: u64) {}

    /// Says what is being done.
    fn rename(&mut self, _label: &str) {}
}

/// What a gauge counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    /// Bytes.
    Bytes,
    /// Tasks, files and the like.
    Items,
}

/// Shows nothing.
#[derive(Debug)]
pub struct Silent;

impl Observer for Silent {}

impl Gauge for Silent {}

/// One change of the target.
#[derive(Debug, Serialize)]
pub struct Step {
    /// What is done.
    pub action: Action,
    /// To what, as a person would name it.
    pub path: String,
    /// The size of what is copied or removed.
    pub bytes: u64,
}

/// What is done to an item of the target.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Action {
    /// It is created or replaced.
    Copy,
    /// It keeps its bytes, and gets other tags, another lock, or another place among its versions.
    Update,
    /// It is removed.
    Remove,
}

impl Action {
    /// Its name in lower case.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Copy => "copy",
            Self::Update => "update",
            Self::Remove => "remove",
        }
    }
}
