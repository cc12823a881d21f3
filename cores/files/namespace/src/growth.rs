//! Which commands make a group larger, and are refused while its nodes' data directories are full.

use onefold_files_api::image::LoadStep;
use onefold_files_api::import::ImportStep;
use onefold_files_api::mount::Operation;

use super::{Command, GroupCommand};

impl Command {
    /// Whether it adds users' data. What removes, renames or sets up does not, since that is how room is made;
    /// nor does the cluster's own work.
    pub fn adds_data(&self) -> bool {
        match self {
            Self::CreateBucket { .. }
            | Self::CreateBucketWith { .. }
            | Self::PutFile { .. }
            | Self::MakeDirectory { .. }
            | Self::Copy { .. }
            | Self::CopyVersion { .. }
            | Self::CopyOntoItself { .. }
            | Self::CreateUpload { .. }
            | Self::PutPart { .. }
            | Self::Snapshot { .. }
            | Self::Append { .. }
            | Self::WriteAt { .. }
            | Self::Group(GroupCommand::Import { .. }) => true,
            Self::Keeping(command)
            | Self::Guarded { command, .. }
            | Self::Requested { command, .. }
            | Self::Group(GroupCommand::Commit { command, .. }) => command.adds_data(),
            Self::Load(load) => load
                .steps
                .iter()
                .any(|step| matches!(step, LoadStep::Put(..) | LoadStep::Records(..))),
            Self::Import(import) => {
                import.steps.iter().any(|(_, step)| matches!(step, ImportStep::Put { .. }))
            }
            Self::Mount(command) => match &command.operation {
                Operation::Create { .. }
                | Operation::CreateOpen { .. }
                | Operation::CreateWritten { .. }
                | Operation::Link { .. } => true,
                Operation::SetXattr { value, .. } => value.is_some(),
                operation => !operation.pieces().is_empty(),
            },
            _ => false,
        }
    }
}
