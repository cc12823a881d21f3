//! The `onefold` program: everything that a person types goes through here.
//!
//! Each verb has a file of its own. A verb parses its arguments, talks to the cluster through
//! [`onefold_client`], and prints. What a verb can't do ends in one line on standard error that
//! says what, why and what to do, and in exit code 1; wrong usage ends in exit code 2.

// Nothing of a program can be reached from outside it.
#![allow(unreachable_pub)]

// First, since the others use their macros.
#[macro_use]
mod terminal;
#[macro_use]
mod usage;

mod backup;
mod bench;
mod consequences;
mod console;
mod context;
mod contexts;
mod copying;
mod demo;
mod dev;
mod disk;
mod doctor;
mod duration;
mod engine;
mod etcd_options;
mod fs;
mod global;
mod hadoop;
mod help;
mod kv;
mod log_json;
mod log_output;
mod mr;
mod near_name;
mod node;
mod observer;
mod older_nodes;
mod output;
mod placement;
mod question;
mod reach;
mod rebalance;
mod recovery;
#[cfg(test)]
mod reference;
mod revive;
mod s3;
mod security;
mod service;
mod settings;
mod size;
mod standby;
mod start;
mod status;
mod store_options;
mod text_file;
mod torture;
mod upgrade;
mod verbs;
mod version;
mod watchdog;
mod zone;

use std::io::{IsTerminal, Write};
use std::process::ExitCode;

use anyhow::Context;
use clap::error::ErrorKind;
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use global::Global;
use log_json::{JsonEvents, LogFormat};
use log_output::{EscapedFields, LogOutput};
use settings::FileSettings;
use tracing_subscriber::fmt::writer::MakeWriterExt;
use tracing_subscriber::prelude::*;

/// Requests allocate on one thread and free on another; the system's allocator spends an eighth of
/// a put's time on that.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// One binary that makes a few machines behave as one. It is a key-value store with the etcd API, files
/// with the S3 API, MapReduce over them, and programs that survive their machine.
///
/// To see it work: `onefold demo`. To play with a cluster on this machine: `onefold dev`.
#[derive(Parser)]
#[command(name = "onefold", version = version::long())]
#[command(max_term_width = 100, args_override_self = true)]
struct Cli {
    #[command(flatten)]
    global: Global,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Show in a minute that it works: a three-node cluster, real files, a killed node.
    Demo(demo::DemoArgs),
    /// Run a local cluster of separate node processes.
    Dev(dev::DevArgs),
    /// Run one node of a cluster.
    Start(Box<start::StartArgs>),
    /// Show the cluster's nodes, groups and files at a glance.
    Status(status::StatusArgs),
    /// Say what is wrong or soon will be, one line each with the remedy.
    Doctor(doctor::DoctorArgs),
    /// Print a link that signs a browser in to the web console, once.
    Console,
    /// List, add, drain and remove nodes.
    #[command(subcommand)]
    Node(node::NodeCommand),
    /// List, add, drain and remove the disks that hold file data.
    #[command(subcommand)]
    Disk(disk::DiskCommand),
    /// Show the distances between zones, and say where leaders shall be.
    #[command(subcommand)]
    Zone(zone::ZoneCommand),
    /// Pause and resume the rebalancing of data between nodes.
    #[command(subcommand)]
    Rebalance(rebalance::RebalanceCommand),
    /// Get a client certificate for a cluster with TLS, with a token or by single sign-on.
    Login(security::login::LoginArgs),
    /// Name clusters, and switch between them.
    #[command(subcommand)]
    Context(context::ContextCommand),
    /// Create and remove users, and say what they may do.
    #[command(subcommand)]
    User(security::users::UserCommand),
    /// Give rights to several users at once.
    #[command(subcommand)]
    Group(security::users::GroupCommand),
    /// Let people and programs sign in by OpenID Connect or with tokens of Kubernetes.
    #[command(subcommand)]
    Provider(security::providers::ProviderCommand),
    /// Show or finish a rolling upgrade.
    #[command(subcommand)]
    Upgrade(upgrade::UpgradeCommand),
    /// Back everything up, to a folder or to S3, and restore it.
    #[command(subcommand)]
    Backup(Box<backup::BackupCommand>),
    /// Keep a second site that follows this cluster, and switch to it.
    #[command(subcommand)]
    Standby(standby::StandbyCommand),
    /// Read and write the key-value store.
    Kv(kv::KvArgs),
    /// Work with files; a path is /BUCKET/KEY.
    #[command(subcommand)]
    Fs(fs::FsCommand),
    /// Run MapReduce jobs over files.
    #[command(subcommand)]
    Mr(mr::MrCommand),
    /// Run a Hadoop command line. The program also does that when it is called `hadoop`.
    Hadoop(hadoop::HadoopArgs),
    /// Run programs that survive their machine.
    #[command(subcommand)]
    Service(Box<service::ServiceCommand>),
    /// Manage access keys, accounts, webhooks and encryption keys of the S3 API.
    #[command(subcommand)]
    S3(s3::S3Command),
    /// Measure the throughput and latency of a running cluster.
    #[command(subcommand)]
    Bench(bench::BenchCommand),
    /// Break a real cluster in every way while clients use it, and check what they saw.
    Torture(torture::TortureArgs),
    /// Print the release and the commit of this program.
    Version,
    /// Print shell completions.
    Completions {
        /// For which shell.
        shell: clap_complete::Shell,
    },
    /// Write the man pages, one for each command.
    Man {
        /// The folder that gets them, such as /usr/local/share/man/man1.
        #[arg(value_name = "DIR")]
        folder: std::path::PathBuf,
    },
}

fn main() -> ExitCode {
    onefold_sandbox::serve_as_helper();
    let cli = match parse(std::env::args_os().collect()) {
        Ok(cli) => cli,
        Err(error) => return fail(&error, usage::EXIT_CODE),
    };
    if let Some(path) = cli.global.output_path()
        && !matches!(cli.command, Command::Mr(mr::MrCommand::Run(_)))
    {
        return fail(&anyhow::anyhow!("--output is table or json, not {path:?}"), usage::EXIT_CODE);
    }
    if let Command::Mr(mr::MrCommand::Run(arguments)) = &cli.command
        && let Some(conflict) = arguments.conflict()
    {
        return fail(&anyhow::anyhow!(conflict), usage::EXIT_CODE);
    }
    if let Err(error) = consequences::confirm(&cli.command, &cli.global) {
        return fail(&error, 1);
    }
    onefold_mapreduce::install_module_engine(&onefold_machine::JobEngine);
    let log_format = match &cli.command {
        Command::Start(arguments) => arguments.log_format,
        _ => LogFormat::Text,
    };
    let log = match start_logging(matches!(cli.command, Command::Start(_)), log_format) {
        Ok(log) => log,
        Err(error) => return fail(&anyhow::Error::new(error), 1),
    };
    if !matches!(cli.command, Command::Start(_)) {
        exit_on_broken_pipe();
    }
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    if matches!(cli.command, Command::Fs(fs::FsCommand::Mount(_))) {
        // Its tasks only pass calls on, and each one would wake a second worker in vain.
        builder.worker_threads(1);
    }
    let runtime = match builder.enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return fail(&anyhow::Error::new(error), 1),
    };
    let outcome = runtime.block_on(run(cli));
    // A read of standard input cannot be interrupted; the process must not wait for it.
    runtime.shutdown_background();
    log.flush();
    match outcome {
        Ok(code) => code,
        Err(error) if is_broken_pipe(&error) => ExitCode::SUCCESS,
        Err(error) if log_format == LogFormat::Json => {
            eprint!("{}", log_format.line(tracing::Level::ERROR, &in_one_line(&error)));
            ExitCode::from(usage::exit_code(&error))
        }
        Err(error) => fail(&error, usage::exit_code(&error)),
    }
}

/// All commands and flags, with their aliases and variables.
fn command_line() -> clap::Command {
    settings::with_environment(verbs::with_aliases(Cli::command()))
}

/// Prints clap's answer and ends the process. Help is laid out only now, so that other commands don't pay for it.
fn exit_with(answer: &clap::Error, arguments: &[std::ffi::OsString]) -> ! {
    let is_brief = arguments.iter().any(|word| word == "-h");
    let laid_out = match answer.kind() {
        ErrorKind::DisplayHelp if !is_brief => help::full(command_line()),
        ErrorKind::DisplayHelp | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            help::brief(command_line())
        }
        _ => answer.exit(),
    };
    laid_out.try_get_matches_from(arguments).as_ref().err().unwrap_or(answer).exit()
}

/// Reads the command line, and what stands in for flags that were not typed. Ends the process when clap
/// has the answer: help, or what is wrong.
fn parse(mut arguments: Vec<std::ffi::OsString>) -> anyhow::Result<Cli> {
    hadoop::accept_program_name(&mut arguments);
    fs::mount::accept_program_name(&mut arguments)?;
    if arguments.windows(2).any(|verbs| verbs[0] == "mr" && verbs[1] == "run") {
        mr::accept_single_dashes(&mut arguments)?;
    }
    security::check_token_places(&arguments)?;
    let command = command_line();
    let file = FileSettings::read(&command, &arguments)?;
    let mut command = file.apply(command);
    let matches = match command.try_get_matches_from_mut(&arguments) {
        Ok(matches) => matches,
        Err(error) => {
            let explained = file.explain(&error);
            let explained = explained.or_else(|| settings::explain_variable(&error, &arguments));
            return Err(explained.unwrap_or_else(|| exit_with(&verbs::with_tip(error), &arguments)));
        }
    };
    for warning in duration::warnings(&command, &matches) {
        eprintln!("warning: {warning}");
    }
    let mut cli =
        Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.format(&mut command).exit());
    cli.global.note_sources(&matches, &file);
    Ok(cli)
}

/// Runs the verb. When a cluster that it reached does not answer in the end, says why not.
async fn run(cli: Cli) -> anyhow::Result<ExitCode> {
    let Cli { global, command } = cli;
    match run_verb(command, &global).await {
        Err(error) => match global.reached.get() {
            Some(client) => {
                let error = reach::explain(client, error).await;
                Err(near_name::suggest(client, error).await)
            }
            None => Err(error),
        },
        done => done,
    }
}

async fn run_verb(command: Command, global: &Global) -> anyhow::Result<ExitCode> {
    match command {
        Command::Demo(arguments) => return demo::run(arguments).await,
        Command::Dev(arguments) => dev::run(arguments, global.format()).await?,
        Command::Start(arguments) => start::run(*arguments, global.config.clone()).await?,
        Command::Status(arguments) => {
            return status::run(arguments, &global.client().await?, global.format()).await;
        }
        Command::Doctor(arguments) => return doctor::run(arguments, global).await,
        Command::Console => console::run(&global.client().await?, global.format()).await?,
        Command::Node(command) => node::run(command, global).await?,
        Command::Disk(command) => {
            disk::run(command, &global.client().await?, global.format()).await?
        }
        Command::Zone(command) => {
            zone::run(command, &global.client().await?, global.format()).await?
        }
        Command::Rebalance(command) => {
            rebalance::run(command, &global.client().await?, global.format()).await?
        }
        Command::Login(arguments) => context::log_in(arguments, global).await?,
        Command::Context(command) => context::run(command, global)?,
        Command::User(command) => {
            security::users::run(command, &global.client().await?, global.format()).await?
        }
        Command::Group(command) => {
            security::users::run_group(command, &global.client().await?, global.format()).await?
        }
        Command::Provider(command) => {
            security::providers::run(command, &global.client().await?, global.format()).await?
        }
        Command::Upgrade(command) => {
            upgrade::run(command, &global.client().await?, global.format()).await?
        }
        Command::Backup(command) => backup::run(*command, global).await?,
        Command::Standby(command) => {
            standby::run(command, &global.client().await?, global.format()).await?
        }
        Command::Kv(command) => return kv::run(command, global).await,
        Command::Fs(command) => {
            let client = global.client_within(command.patience()).await?;
            fs::run(command, &client, global.format()).await?;
        }
        Command::Mr(command) => return mr::run(command, global).await,
        Command::Hadoop(arguments) => return hadoop::run(arguments, global).await,
        Command::S3(command) => s3::run(command, global).await?,
        Command::Service(command) => {
            return service::run(*command, &global.client().await?, global.format()).await;
        }
        Command::Bench(command) => {
            bench::run(command, &global.client().await?, global.format()).await?;
        }
        Command::Torture(arguments) => return torture::run(arguments, global.format()).await,
        Command::Version => version::print(global.format())?,
        Command::Completions { shell } => {
            // Into memory first: clap panics when nobody reads on.
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut Cli::command(), "onefold", &mut script);
            std::io::stdout().write_all(&script)?;
        }
        Command::Man { folder } => {
            let described = help::full(command_line());
            std::fs::create_dir_all(&folder)
                .and_then(|()| clap_mangen::generate_to(described, &folder))
                .with_context(|| format!("cannot write in {folder:?}; choose another folder"))?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// A node tells what it does; a client only what is wrong.
fn start_logging(is_node: bool, format: LogFormat) -> std::io::Result<LogOutput> {
    let default = if is_node { "info" } else { "error" };
    let filter = tracing_subscriber::EnvFilter::try_from_env("ONEFOLD_LOG")
        .unwrap_or_else(|_| tracing_subscriber::EnvFilter::new(default));
    // The last one tells of each start of the table.
    let quiet = onefold_node::QUIET_DIRECTIVES.iter().chain(&["fjall=warn"]);
    let quiet = quiet.filter_map(|quiet| quiet.parse().ok());
    let filter = quiet.fold(filter, |filter, quiet| filter.add_directive(quiet));
    let color = std::io::stderr().is_terminal() && std::env::var_os("NO_COLOR").is_none();
    let output = LogOutput::start(std::io::stderr(), format)?;
    // What libraries say, and all debugging, may quote requests.
    let is_harmless = |line: &tracing::Metadata<'_>| {
        line.target().starts_with("onefold") && *line.level() <= tracing::Level::INFO
    };
    let for_bundles = onefold_node::RecentLog::default.with_filter(is_harmless);
    let bundled = tracing_subscriber::fmt::layer()
        .fmt_fields(EscapedFields)
        .with_ansi(false)
        .with_writer(for_bundles);
    let written = tracing_subscriber::fmt::layer()
        .fmt_fields(EscapedFields)
        .with_ansi(color)
        .with_writer(output.clone());
    let written = match format {
        LogFormat::Text => written.boxed(),
        LogFormat::Json => written.event_format(JsonEvents).boxed(),
    };
    tracing_subscriber::registry().with(written).with(bundled).with(filter).init();
    Ok(output)
}

fn fail(error: &anyhow::Error, code: u8) -> ExitCode {
    eprintln!("error: {}", in_one_line(error));
    ExitCode::from(code)
}

/// The whole chain of an error.
fn in_one_line(error: &anyhow::Error) -> String {
    let mut line = String::new();
    for cause in error.chain().map(ToString::to_string) {
        // Many errors already quote their source.
        if line.is_empty() {
            line = cause;
        } else if !line.contains(&cause) {
            line = format!("{line}: {cause}");
        }
    }
    line.replace('\n', " ")
}

/// Ends the process in silence when nobody reads what it prints any more: `println!` panics then.
fn exit_on_broken_pipe() {
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        let is_unread = |text: &str| {
            text.starts_with("failed printing to stdout") && text.contains("Broken pipe")
        };
        if panic.payload_as_str().is_some_and(is_unread) {
            std::process::exit(0);
        }
        report(panic);
    }));
}

/// `onefold fs cat … | head` is no failure.
fn is_broken_pipe(error: &anyhow::Error) -> bool {
    error
        .chain()
        .filter_map(|cause| cause.downcast_ref::<std::io::Error>())
        .any(|error| error.kind() == std::io::ErrorKind::BrokenPipe)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        command_line().debug_assert();
    }
}
