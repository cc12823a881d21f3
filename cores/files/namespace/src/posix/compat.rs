//! The commands that replicas of release 0.2.0 must not get.

use onefold_files_api::image::LoadStep;

use crate::command::Command;
use crate::header::header_or_remains;

impl Command {
    /// Whether it comes from a mount, or loads files that did. Replicas of 0.2.0 would keep no hints.
    pub fn is_of_mounts(&self) -> bool {
        match self {
            Self::Load(load) => load.steps.iter().any(has_header),
            other => matches!(other, Self::Mount(_)),
        }
    }
}

fn has_header(step: &LoadStep) -> bool {
    let LoadStep::Put(_, version) = step else { return false };
    version.info.as_ref().is_some_and(|info| header_or_remains(&info.attributes).is_some())
}
