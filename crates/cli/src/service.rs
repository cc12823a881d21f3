//! `onefold service`: programs that survive their machine.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, ensure};
use clap::{Subcommand, ValueEnum};
use onefold_admin::{
    Compilation, Mode, NewService, Protocol, ServiceInfo, ServiceOwner, ServiceState,
};
use onefold_client::Client;

use crate::output::{Format, bytes, parse_bytes, print_json, print_outcome, print_rows, time};

/// How often a compilation is reported.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(3);

/// What can be done.
#[derive(Subcommand)]
pub enum ServiceCommand {
    /// Deploy a WebAssembly module: a program that keeps its memory when its machine dies.
    Deploy {
        /// The module: `.wasm`, or `.wat` in text form.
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
        #[arg(long, env = "ONEFOLD_MEMORY", value_name = "BYTES", value_parser = parse_bytes)]
        memory: Option<u64>,
    },
    /// List the services.
    List,
    /// Show one service: who runs it, how far the backup is, where clients connect.
    Status {
        /// Its name.
        name: String,
    },
    /// Print the last lines that a service wrote.
    Logs {
        /// Its name.
        name: String,
    },
    /// Have another module take over a service's state. If it cannot, the old one goes on. The new module runs with your rights.
    Upgrade {
        /// Its name.
        name: String,
        /// The new module.
        module: PathBuf,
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

/// What a service survives.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum ModeName {
    /// One machine.
    Pair,
    /// The loss of power everywhere.
    Durable,
}

impl From<ModeName> for Mode {
    fn from(name: ModeName) -> Self {
        match name {
            ModeName::Pair => Self::Pair,
            ModeName::Durable => Self::Durable,
        }
    }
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
        ServiceCommand::Deploy { module, name, port, mode, protocol, memory } => {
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
            let deploying = client.deploy_service(new, read(&module)?);
            let info = with_progress(client, &name, deploying).await?;
            show(&info, format)?;
            let is_open = info.endpoints.iter().any(|endpoint| endpoint.problem.is_none());
            ensure!(
                is_open || info.endpoints.is_empty(),
                "the service {} runs, but no node can open its port; they go on trying: free the port, or \
                 remove the service and choose another one",
                info.name
            );
        }
        ServiceCommand::List => print_rows(format, &HEAD, &client.services().await?, row)?,
        ServiceCommand::Status { name } => {
            let services = client.services().await?;
            let found = services.into_iter().find(|service| service.name == name);
            let found = found.with_context(|| format!("there is no service {name:?}"))?;
            show_with_owner(&found, client, format).await?;
            let serves = matches!(found.state, ServiceState::Protected | ServiceState::Alone);
            return Ok(if serves { ExitCode::SUCCESS } else { ExitCode::FAILURE });
        }
        ServiceCommand::Logs { name } => {
            let lines = client.service_log(&name).await?;
            match format {
                Format::Json => print_json(&lines)?,
                Format::Table => {
                    for line in lines {
                        println!("{}  {}", time(line.time.get()), line.text.escape_debug());
                    }
                }
            }
        }
        ServiceCommand::Upgrade { name, module } => {
            let upgrading = client.upgrade_service(&name, read(&module)?);
            show(&with_progress(client, &name, upgrading).await?, format)?;
        }
        ServiceCommand::Move { name } => show(&client.move_service(&name).await?, format)?,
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

fn read(path: &PathBuf) -> anyhow::Result<bytes::Bytes> {
    let module = std::fs::read(path).with_context(|| format!("cannot read {}", path.display()))?;
    ensure!(
        module.len() <= MODULE_BYTES_MAX,
        "{} has {}, and a module may have {}; build it with optimisations and without debug information",
        path.display(),
        bytes(module.len() as u64),
        bytes(MODULE_BYTES_MAX as u64)
    );
    Ok(module.into())
}

/// Largest module that is sent to a node: a frame holds it.
const MODULE_BYTES_MAX: usize = 19 << 20;

/// What a table of services shows.
const HEAD: [&str; 9] =
    ["name", "state", "mode", "port", "primary", "backup", "epoch", "memory", "clients"];

fn row(info: &ServiceInfo) -> Vec<String> {
    let addresses = info.endpoints.iter().filter(|it| it.problem.is_none());
    let addresses: Vec<_> = addresses.map(|endpoint| endpoint.address.as_str()).collect();
    let mode = match info.mode {
        Mode::Pair => "pair",
        Mode::Durable => "durable",
    };
    vec![
        info.name.clone(),
        info.state.name().to_owned(),
        mode.to_owned(),
        info.port.to_string(),
        info.primary.to_string(),
        info.backup.map(|node| node.to_string()).unwrap_or_default(),
        info.epoch.to_string(),
        info.running.as_ref().map(|it| bytes(it.memory_bytes)).unwrap_or_default(),
        addresses.join(","),
    ]
}

async fn show_with_owner(
    info: &ServiceInfo,
    client: &Client,
    format: Format,
) -> anyhow::Result<()> {
    let owner = client.service_owners().await?.into_iter().find(|it| it.service == info.name);
    if format == Format::Json {
        #[derive(serde::Serialize)]
        struct Status<'a> {
            #[serde(flatten)]
            info: &'a ServiceInfo,
            owner: Option<ServiceOwner>,
        }
        return print_json(&Status { info, owner });
    }
    show(info, format)?;
    if let Some(finding) = owner.as_ref().and_then(ServiceOwner::finding) {
        println!("! {finding}");
    } else if let Some(user) = owner.and_then(|it| it.user) {
        println!("it runs with the rights of {}", user.escape_debug());
    }
    Ok(())
}

fn show(info: &ServiceInfo, format: Format) -> anyhow::Result<()> {
    if format == Format::Json {
        return print_json(info);
    }
    print_rows(format, &HEAD, &[info], |info| row(info))?;
    if let Some(running) = &info.running {
        let snapshot = running.snapshot.map_or("none yet".to_owned(), |at| time(at.get()));
        println!(
            "\n{} events, {} faults, {} fail-overs; {} behind; {} connections; last snapshot: {snapshot}",
            running.position,
            running.faults,
            running.fail_overs,
            bytes(running.lag_bytes),
            running.connections,
        );
    }
    for endpoint in &info.endpoints {
        if let Some(problem) = &endpoint.problem {
            println!("! node {} does not serve {}: {problem}", endpoint.node, endpoint.address);
        }
    }
    if let Some(problem) = &info.problem {
        println!("! {problem}");
    }
    Ok(())
}
