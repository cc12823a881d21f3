//! `onefold service`: programs that survive their machine.

mod env_file;
mod files;
mod logs;
mod options;
mod show;

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, ensure};
use clap::{Subcommand, ValueEnum};
use onefold_admin::{Compilation, MODULE_BYTES_MAX, NewService, Protocol, ServiceState};
use onefold_client::Client;

pub use self::options::ModeName;
use self::options::{ChangeArgs, LaunchArgs, RelaunchArgs, SettingArgs};
use crate::output::{Format, bytes, print_outcome};
use crate::size;

/// How often a compilation is reported.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(3);

/// What can be done.
#[derive(Subcommand)]
pub enum ServiceCommand {
    /// Deploy a WebAssembly module: a program that keeps its memory when its machine dies.
    Deploy {
        /// The module, as `.wasm` or `.wat`: a wasi:http component, a WASI program with main, or one for
        /// Onefold's own interface.
        module: PathBuf,
        /// Its name: lower-case letters, digits and hyphens.
        #[arg(long, env = "ONEFOLD_NAME")]
        name: String,
        /// The port at which every node serves it. Each node adds its own offset, which is 0 unless
        /// nodes share a host.
        #[arg(long, env = "ONEFOLD_PORT")]
        port: u16,
        /// What it survives: the loss of one machine, or of power everywhere.
        #[arg(long, env = "ONEFOLD_MODE", value_enum, default_value = "pair")]
        mode: ModeName,
        /// What its port speaks.
        #[arg(long, env = "ONEFOLD_PROTOCOL", value_enum, default_value = "any")]
        protocol: ProtocolName,
        /// Most bytes of its memory, such as 256M.
        #[arg(long, env = "ONEFOLD_MEMORY", value_name = "BYTES", value_parser = size::parse)]
        memory: Option<u64>,
        #[command(flatten)]
        launch: LaunchArgs,
        #[command(flatten)]
        settings: SettingArgs,
    },
    /// List the services.
    List,
    /// Show one service: who runs it, how far the backup is, where clients connect.
    #[command(name = "show")]
    Status {
        /// Its name.
        name: String,
    },
    /// Print the last lines that a service wrote.
    Logs {
        /// Its name.
        name: String,
        /// Go on printing lines as they come. With --output json, each is an object on a line of its own.
        #[arg(long, short)]
        follow: bool,
    },
    /// Copy a file or directory out of a WASI program's scratch files, as it is at one moment.
    Get {
        /// Its name.
        name: String,
        /// The file or directory, such as /data.
        path: String,
        /// The local path of the copy, which must not exist.
        target: PathBuf,
    },
    /// Have another module take over a service's state. If it cannot, the old one goes on. The new module runs with your rights.
    Upgrade {
        /// Its name.
        name: String,
        /// The new module.
        module: PathBuf,
        #[command(flatten)]
        relaunch: RelaunchArgs,
    },
    /// Start a WASI program anew, with its scratch files: after it has failed, or with other arguments, variables or files.
    Restart {
        /// Its name.
        name: String,
        /// Take a durable service whose log cannot be used back to its last snapshot. All that came later is lost.
        #[arg(long)]
        lose_log: bool,
        #[command(flatten)]
        relaunch: RelaunchArgs,
    },
    /// Change what needs no restart, such as host names, limits and the mode. The service keeps its memory.
    Set {
        /// Its name.
        name: String,
        #[command(flatten)]
        change: ChangeArgs,
    },
    /// Let a service's backup take over, without losing a request.
    Move {
        /// Its name.
        name: String,
    },
    /// Become the owner of a service: from now on it reads and writes with your rights.
    TakeOver {
        /// Its name.
        name: String,
    },
    /// Remove a service with its state. There is no way back.
    Remove {
        /// Its name.
        name: String,
    },
}

/// What a service's port speaks.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum ProtocolName {
    /// Whatever a client begins with.
    Any,
    /// HTTP only.
    Http,
    /// Bytes only.
    Tcp,
}

/// Runs the verb.
pub async fn run(
    command: ServiceCommand,
    client: &Client,
    format: Format,
) -> anyhow::Result<ExitCode> {
    match command {
        ServiceCommand::Deploy { module, name, port, mode, protocol, memory, launch, settings } => {
            let module = read(&module)?;
            let options = [settings.changes()?, launch.changes(client, &name).await?].concat();
            let new = NewService {
                name,
                port,
                mode: mode.into(),
                protocol: match protocol {
                    ProtocolName::Any => Protocol::Any,
                    ProtocolName::Http => Protocol::Http,
                    ProtocolName::Tcp => Protocol::Tcp,
                },
                memory_bytes_max: memory,
                token: rand::random(),
            };
            crate::upgrade::check_no_older_node(client, "services").await?;
            let name = new.name.clone();
            let deploying = client.deploy_service_with(new, module, options);
            let info = with_progress(client, &name, deploying).await?;
            show::outcome(info.clone(), client, format).await?;
            crate::security::users::warn_of_expiring_rights(client, "this service").await;
            let is_open = info.endpoints.iter().any(|endpoint| endpoint.problem.is_none());
            ensure!(
                is_open || info.endpoints.is_empty(),
                "the service {} runs, but no node can open its port; they go on trying: free the port, or \
                 remove the service and choose another one",
                info.name
            );
        }
        ServiceCommand::List => show::list(client, format).await?,
        ServiceCommand::Status { name } => {
            let services = client.services().await?;
            let found = services.into_iter().find(|service| service.name == name);
            let found = found.with_context(|| format!("there is no service {name:?}"))?;
            let serves = matches!(found.state, ServiceState::Protected | ServiceState::Alone);
            show::status(found, client, format).await?;
            return Ok(if serves { ExitCode::SUCCESS } else { ExitCode::FAILURE });
        }
        ServiceCommand::Logs { name, follow: false } => logs::print(client, &name, format).await?,
        ServiceCommand::Logs { name, follow: true } => logs::follow(client, &name, format).await?,
        ServiceCommand::Get { name, path, target } => {
            files::get(client, &name, &path, &target, format).await?;
        }
        ServiceCommand::Upgrade { name, module, relaunch } => {
            let module = read(&module)?;
            let change = relaunch.change(client, &name).await?;
            let upgrading = client.upgrade_service_with(change, module);
            show::outcome(with_progress(client, &name, upgrading).await?, client, format).await?;
        }
        ServiceCommand::Restart { name, lose_log, relaunch } => {
            let mut change = relaunch.change(client, &name).await?;
            change.may_lose_log = lose_log;
            let info = client.restart_service(change).await?;
            show::outcome(info, client, format).await?;
        }
        ServiceCommand::Set { name, change } => {
            let changes = change.changes()?;
            ensure_usage!(
                !changes.is_empty(),
                "nothing is to be changed; see `onefold service set --help`"
            );
            show::status(client.set_service_options(&name, changes).await?, client, format).await?;
        }
        ServiceCommand::Move { name } => {
            show::outcome(client.move_service(&name).await?, client, format).await?;
        }
        ServiceCommand::TakeOver { name } => {
            client.take_over_service(&name).await?;
            let text = format!("the service {name} runs with your rights now");
            print_outcome(
                format,
                &serde_json::json!({ "name": name, "state": "taken over" }),
                &text,
            )?;
        }
        ServiceCommand::Remove { name } => {
            client.remove_service(&name).await?;
            let text = format!("the service {name} is removed");
            print_outcome(format, &serde_json::json!({ "name": name, "state": "removed" }), &text)?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Awaits a call, and says on standard error for how long a node has been compiling the service's module.
async fn with_progress<T>(client: &Client, service: &str, call: impl Future<Output = T>) -> T {
    let reporting = async {
        loop {
            tokio::time::sleep(PROGRESS_INTERVAL).await;
            // The call itself says what goes wrong.
            if let Ok(Some(compilation)) = client.service_compilation(service).await {
                let Compilation { node, module_bytes, elapsed_s, .. } = compilation;
                eprintln!("compiling {} on node {node}: {elapsed_s} s", bytes(module_bytes));
            }
        }
    };
    tokio::select! {
        outcome = call => outcome,
        never = reporting => never,
    }
}

fn read(path: &Path) -> anyhow::Result<bytes::Bytes> {
    let mut module = Vec::new();
    let reading = File::open(path)
        .and_then(|file| file.take(MODULE_BYTES_MAX as u64 + 1).read_to_end(&mut module));
    reading.with_context(|| format!("cannot read {}", path.display()))?;
    ensure!(
        module.len() <= MODULE_BYTES_MAX,
        "{} is too large: a module may have {}; build it with optimisations and without debug information",
        path.display(),
        bytes(MODULE_BYTES_MAX as u64)
    );
    Ok(module.into())
}
