//! Which commands destroy something, and what.

use crate::backup::{BackupCommand, ScheduleCommand};
use crate::context::ContextCommand;
use crate::disk::DiskCommand;
use crate::fs::FsCommand;
use crate::node::NodeCommand;
use crate::output::bytes;
use crate::question::{confirm_by_name, confirm_in_cluster, confirm_locally};
use crate::security::providers::ProviderCommand;
use crate::security::users::{GroupCommand, UserCommand};
use crate::service::ServiceCommand;
use crate::standby::StandbyCommand;
use crate::upgrade::UpgradeCommand;
use crate::{Command, Global};

/// Fails unless the command may go on.
pub fn confirm(command: &Command, global: &Global) -> anyhow::Result<()> {
    let Some(consequence) = consequence(command) else { return Ok(()) };
    match command {
        Command::Dev(_) | Command::Context(_) => confirm_locally(&consequence, global),
        Command::Kv(arguments) if let Some(name) = arguments.keyspace_to_remove() => {
            confirm_by_name(&consequence, name, global)
        }
        _ => confirm_in_cluster(&consequence, global),
    }
}

/// What a command does that cannot be undone, as the rest of a sentence that begins with "This".
pub fn consequence(command: &Command) -> Option<String> {
    Some(match command {
        Command::Dev(arguments) => arguments.consequence()?,
        Command::Node(command) => of_node(command)?,
        Command::Disk(DiskCommand::Remove { disk, force: false }) => format!("removes {disk}"),
        Command::Disk(DiskCommand::Remove { disk, force: true }) => {
            format!("removes {disk} without draining it, so its replicas are lost")
        }
        Command::Context(ContextCommand::Remove { name }) => {
            format!("removes the context {name}, and the login that was stored for it")
        }
        Command::User(UserCommand::Remove { name }) => {
            format!("removes the user {name} with its logins and access keys")
        }
        Command::User(UserCommand::RevokeLogin(arguments)) => arguments.consequence(),
        Command::Group(GroupCommand::Remove { name }) => {
            format!("removes the group {name} with its rights")
        }
        Command::Provider(ProviderCommand::Remove { name }) => {
            format!("removes the provider {name}, whose users lose all access")
        }
        Command::Upgrade(UpgradeCommand::Finish) => {
            "finishes the upgrade, after which no node can roll back".to_owned()
        }
        Command::Backup(command) => of_backup(command)?.to_owned(),
        Command::Standby(StandbyCommand::Follow { overwrite: true, .. }) => {
            "replaces all data of this cluster with that of the primary".to_owned()
        }
        Command::Standby(StandbyCommand::Promote { .. }) => {
            "makes this standby a primary, without the writes that it has not got yet".to_owned()
        }
        Command::Kv(arguments) => arguments.consequence()?,
        Command::Fs(FsCommand::Rm { paths, for_good: true, .. }) => {
            format!("removes {} permanently", paths.join(", "))
        }
        Command::Fs(FsCommand::Truncate { path, size }) => {
            format!("removes all that {path} has beyond {}", bytes(*size))
        }
        Command::Fs(FsCommand::Sync(arguments)) => arguments.consequence()?,
        Command::Fs(FsCommand::Export(arguments)) => arguments.consequence()?,
        Command::Fs(FsCommand::Groups(arguments)) => arguments.consequence()?,
        Command::Service(command) => match &**command {
            ServiceCommand::Remove { name, .. } => {
                format!("removes the service {name} with its state")
            }
            ServiceCommand::Restart { name, lose_log: true, .. } => {
                format!("gives up what the service {name} has done since its last snapshot")
            }
            ServiceCommand::Restart { name, relaunch, .. }
            | ServiceCommand::Upgrade { name, relaunch, .. }
                if relaunch.lose_memory =>
            {
                format!("gives up what the service {name} has in its memory")
            }
            _ => return None,
        },
        Command::S3(command) => command.consequence()?,
        _ => return None,
    })
}

fn of_node(command: &NodeCommand) -> Option<String> {
    Some(match command {
        NodeCommand::Remove { node, force: false, .. } => {
            format!("removes node {node} permanently")
        }
        NodeCommand::Remove { node, force: true, .. } => {
            format!("removes node {node} permanently, with the data that only it holds")
        }
        NodeCommand::Repair { data_dir, force: true, .. } => {
            format!("gives up the data that only {} has", data_dir.display())
        }
        NodeCommand::Revive(arguments) => arguments.consequence()?.to_owned(),
        _ => return None,
    })
}

fn of_backup(command: &BackupCommand) -> Option<&'static str> {
    Some(match command {
        BackupCommand::Prune { dry_run: false, .. } => {
            "removes backups permanently; --dry-run lists them"
        }
        BackupCommand::Remove { .. } => "removes these backups permanently",
        BackupCommand::Discard => "removes the buckets whose restore is not finished",
        BackupCommand::Schedule(ScheduleCommand::Remove) => "ends the scheduled backups",
        _ => return None,
    })
}
