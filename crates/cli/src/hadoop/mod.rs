//! `onefold hadoop`: the command line that scripts and libraries for Hadoop call.

mod jar;

use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;

use crate::Global;
use crate::fs::shell;

/// The release whose behaviour is followed. Libraries choose their flags by it.
const VERSION: &str = "3.4.1";

#[derive(clap::Args)]
pub struct HadoopArgs {
    /// `version`, `fs -COMMAND …` or `jar ANY.jar STREAMING-FLAGS…`; the last two explain themselves with -help.
    #[arg(
        required = true,
        trailing_var_arg = true,
        allow_hyphen_values = true,
        value_name = "COMMAND"
    )]
    words: Vec<String>,
}

/// Makes `onefold hadoop …` of a call by the name of one of Hadoop's programs.
pub fn accept_program_name(arguments: &mut Vec<OsString>) {
    let name = arguments.first().and_then(|it| Path::new(it).file_name()?.to_str());
    if matches!(name, Some("hadoop" | "hdfs" | "mapred" | "yarn")) {
        arguments.splice(..1, ["onefold", "hadoop"].map(OsString::from));
    }
}

/// Runs the verb.
pub async fn run(arguments: HadoopArgs, global: &Global) -> anyhow::Result<ExitCode> {
    let (verb, rest) = arguments.words.split_first().expect("one word is required");
    match (verb.as_str(), rest) {
        ("version", []) => {
            println!(
                "Hadoop {VERSION}\nas far as Onefold {} provides it",
                env!("CARGO_PKG_VERSION")
            );
            Ok(ExitCode::SUCCESS)
        }
        ("fs" | "dfs", rest) => shell::run(rest, global).await,
        ("jar", [jar, flags @ ..]) if !jar.starts_with('-') => jar::run(flags, global).await,
        ("jar" | "streaming", flags) => jar::run(flags, global).await,
        _ => anyhow::bail!(
            "hadoop {verb} is not supported; there are version, fs and jar, and `onefold mr` for jobs that run"
        ),
    }
}
