//! The runtimes of the work that comes after coordination, which has the runtime of the node's caller.

use onefold_worker::{Priority, PriorityRuntime};

use crate::config::NodeError;

/// Their tasks end when this is dropped.
pub(crate) struct Runtimes {
    pub(crate) data: PriorityRuntime,
    pub(crate) background: PriorityRuntime,
}

impl Runtimes {
    pub(crate) fn start(strict_priorities: bool) -> Result<Self, NodeError> {
        if strict_priorities {
            Priority::make_strict();
        }
        let start = |priority: Priority, name: &str| {
            let started = PriorityRuntime::start(priority, name);
            started.map_err(|error| NodeError::Ended {
                part: "starting the threads",
                reason: format!(": {error}"),
            })
        };
        Ok(Self {
            data: start(Priority::Data, "onefold-data")?,
            background: start(Priority::Background, "onefold-backgnd")?,
        })
    }
}
