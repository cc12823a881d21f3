//! `onefold mr`: MapReduce jobs.

mod properties;
mod side_files;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use clap::{Args, Subcommand, ValueEnum};
use onefold_local::interrupted;
use onefold_mapreduce::{
    Counters, InputFormat, JobId, JobSpec, JobStatus, JobSummary, LocalOptions, LogRequest,
    MapReduce, MapReduceError, Phase, Program, TaskName, Words,
};

use crate::Global;
use crate::output::{Format, Progress, Unit, bytes, plain, print_json, print_rows, time};
use crate::security::jobs::DemandArgs;

/// What can be done with jobs.
#[derive(Subcommand)]
pub enum MrCommand {
    /// Run a job and wait for it.
    Run(Box<RunArgs>),
    /// Show how a job stands.
    Status {
        /// As `onefold mr run` printed it.
        job: JobId,
    },
    /// List jobs, the latest first.
    List {
        /// How many at most.
        #[arg(long, default_value_t = 20)]
        limit: usize,
    },
    /// Cancel a job.
    Cancel {
        /// As `onefold mr run` printed it.
        job: JobId,
    },
    /// Print what a job's commands wrote to standard error.
    Logs {
        /// As `onefold mr run` printed it.
        job: JobId,
        /// One task only, as m-00003 or r-00000.
        #[arg(long)]
        task: Option<TaskName>,
    },
}

/// Run a job: a built-in one (`wordcount`, `grep`), or commands that read and write lines.
///
///   onefold mr run wordcount --input /texts/in/ --output /texts/counts
///   onefold mr run --mapper ./map.py --reducer ./reduce.py --file map.py --file reduce.py \
///       --input /logs/ --output /results/1
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct RunArgs {
    /// The built-in job (wordcount or grep), then inputs and the output unless --input and
    /// --output name them.
    #[arg(value_name = "JOB INPUT… OUTPUT")]
    arguments: Vec<String>,

    /// A file, a folder with everything below it, or a pattern with * ? [a-z] {a,b} in quotes.
    #[arg(short, long, env = "ONEFOLD_INPUT", value_name = "PATH")]
    input: Vec<String>,

    /// For grep: a regular expression.
    #[arg(short = 'e', long, env = "ONEFOLD_PATTERN")]
    pattern: Option<String>,

    /// A command that reads lines and writes lines KEY<TAB>VALUE.
    #[arg(long, env = "ONEFOLD_MAPPER", value_name = "COMMAND")]
    mapper: Option<String>,

    /// A command that reads a map task's sorted lines and writes fewer, in the same order.
    #[arg(long, env = "ONEFOLD_COMBINER", value_name = "COMMAND", requires = "mapper")]
    combiner: Option<String>,

    /// A command that reads sorted lines KEY<TAB>VALUE and writes the output.
    #[arg(long, env = "ONEFOLD_REDUCER", value_name = "COMMAND", requires = "mapper")]
    reducer: Option<String>,

    /// How many reduce tasks, and thereby output files; 0 writes the map output unsorted
    /// [default: two for each node].
    #[arg(long, alias = "numReduceTasks", env = "ONEFOLD_REDUCERS", value_name = "N")]
    reducers: Option<u32>,

    /// Replace the result of an earlier job, once the new one is whole.
    #[arg(long, env = "ONEFOLD_OVERWRITE")]
    overwrite: bool,

    /// How files are read: as text, whatever their compression, encoding and line ends; or raw, byte
    /// for byte and each as a whole [default: text, unless the mapper pipes it into zcat, tar, md5sum …].
    #[arg(long, env = "ONEFOLD_INPUT_FORMAT", value_name = "FORMAT")]
    input_format: Option<FormatName>,

    /// What text is in that is neither UTF-8 nor says so, as windows-1252 or shift_jis.
    #[arg(long, env = "ONEFOLD_ENCODING", value_name = "NAME")]
    encoding: Option<String>,

    /// For wordcount: words of every script, or only of ASCII letters, digits and underscores.
    #[arg(long, env = "ONEFOLD_WORDS", value_name = "RULE", default_value = "unicode")]
    words: WordsName,

    /// A file to send along, of any size; the commands find it in their folder, and can be it.
    #[arg(long, value_name = "FILE")]
    file: Vec<PathBuf>,

    /// Several of them with commas between, as Hadoop has it.
    #[arg(long, value_name = "FILE,…", value_delimiter = ',')]
    files: Vec<PathBuf>,

    /// A variable for the commands' environment.
    #[arg(long, alias = "cmdenv", value_name = "NAME=VALUE")]
    env: Vec<String>,

    /// A property of Hadoop, such as mapreduce.job.reduces, or a variable for the commands.
    #[arg(short = 'D', alias = "jobconf", value_name = "NAME=VALUE")]
    property: Vec<String>,

    /// Hadoop's KeyFieldBasedPartitioner, whose options -D gives.
    #[arg(long, env = "ONEFOLD_PARTITIONER", value_name = "CLASS")]
    partitioner: Option<String>,

    /// A name for listings.
    #[arg(long, env = "ONEFOLD_JOB_NAME")]
    name: Option<String>,

    /// Give up an attempt that makes no progress for so long.
    #[arg(long, env = "ONEFOLD_TASK_TIMEOUT", value_name = "SECONDS")]
    task_timeout: Option<u64>,
    #[command(flatten)]
    sandbox: DemandArgs,

    /// Submit the job and don't wait for it.
    #[arg(long, env = "ONEFOLD_DETACH")]
    detach: bool,

    /// Run in this process, on files of this machine, without a cluster.
    #[arg(long, env = "ONEFOLD_LOCAL", conflicts_with = "detach")]
    local: bool,
}

/// Flags that Hadoop Streaming writes with one dash.
const SINGLE_DASHED: [&str; 11] = [
    "-input",
    "-output",
    "-mapper",
    "-combiner",
    "-reducer",
    "-numReduceTasks",
    "-file",
    "-files",
    "-cmdenv",
    "-jobconf",
    "-partitioner",
];

/// Its flags that there are not here. Some would be read as `-i` with a path.
const UNSUPPORTED: [&str; 9] = [
    "-archives",
    "-cacheArchive",
    "-cacheFile",
    "-inputformat",
    "-inputreader",
    "-io",
    "-lazyOutput",
    "-libjars",
    "-outputformat",
];

/// Gives the flags of Hadoop Streaming the second dash that they have here.
pub fn accept_single_dashes(arguments: &mut [OsString]) -> anyhow::Result<()> {
    for argument in arguments {
        if let Some(flag) = UNSUPPORTED.iter().find(|flag| *argument == **flag) {
            bail!("Hadoop's {flag} is not supported; `onefold mr run --help` lists what is");
        }
        if let Some(flag) = SINGLE_DASHED.iter().find(|flag| *argument == **flag) {
            *argument = format!("-{flag}").into();
        }
    }
    Ok(())
}

/// A value of `--input-format`.
#[derive(Clone, Copy, ValueEnum)]
enum FormatName {
    Text,
    Raw,
}

/// A value of `--words`.
#[derive(Clone, Copy, ValueEnum)]
enum WordsName {
    Unicode,
    Ascii,
}

/// Runs the verb.
pub async fn run(command: MrCommand, global: &Global) -> anyhow::Result<ExitCode> {
    let format = global.format();
    match command {
        MrCommand::Run(arguments) => return run_job(*arguments, global).await,
        MrCommand::Status { job } => {
            let status = global.client().await?.mapreduce().status(job).await?;
            show(&status, format)?;
        }
        MrCommand::List { limit } => {
            let jobs = list(&*global.client().await?.mapreduce(), limit).await?;
            print_rows(
                format,
                &["job", "name", "state", "maps", "reduces", "submitted"],
                &jobs,
                row,
            )?;
        }
        MrCommand::Cancel { job } => global.client().await?.mapreduce().cancel(job).await?,
        MrCommand::Logs { job, task } => {
            let logs = global.client().await?.mapreduce().logs(LogRequest { job, task }).await?;
            if format == Format::Json {
                print_json(&logs)?;
            } else {
                for log in logs {
                    println!("== {} attempt {} on node {}", log.task, log.attempt, log.node);
                    print!("{}", log.text);
                }
            }
        }
    }
    Ok(ExitCode::SUCCESS)
}

async fn list(mapreduce: &dyn MapReduce, limit: usize) -> anyhow::Result<Vec<JobSummary>> {
    let mut jobs = Vec::new();
    let mut before = None;
    while jobs.len() < limit {
        let page = mapreduce.list(before).await?;
        jobs.extend(page.jobs);
        before = page.next;
        if before.is_none() {
            break;
        }
    }
    jobs.truncate(limit);
    Ok(jobs)
}

fn row(job: &JobSummary) -> Vec<String> {
    vec![
        job.job.to_string(),
        job.name.clone(),
        job.phase.to_string(),
        format!("{}/{}", job.maps.done, job.maps.total),
        format!("{}/{}", job.reduces.done, job.reduces.total),
        time(job.submitted.get()),
    ]
}

async fn run_job(arguments: RunArgs, global: &Global) -> anyhow::Result<ExitCode> {
    let (local, detach) = (arguments.local, arguments.detach);
    let files = [arguments.file.as_slice(), &arguments.files].concat();
    let demands = arguments.sandbox.demands();
    let mut spec = spec(arguments, global.output_path())?;
    spec.set_demands(&demands);
    if local {
        side_files::add_local(&mut spec, &files)?;
        return print_result(&run_local(spec).await?, global.format());
    }
    let client = global.client().await?;
    let mapreduce = client.mapreduce();
    let staged = side_files::add(&mut spec, &files, &client).await?;
    let job = match mapreduce.submit(spec.clone()).await {
        Ok(job) => job,
        Err(error) => {
            if let Some(staged) = staged {
                staged.remove().await;
            }
            return Err(explain(error, &spec));
        }
    };
    if detach {
        match global.format() {
            Format::Json => print_json(&job)?,
            Format::Table => println!("{job}"),
        }
        return Ok(ExitCode::SUCCESS);
    }
    eprintln!("{job} submitted");
    let mut progress = Progress::new("preparing", Unit::Items, 100);
    let status = {
        let ended = onefold_mapreduce::wait(&*mapreduce, job, |status| {
            show_progress(&mut progress, status);
        });
        tokio::pin!(ended);
        tokio::select! {
            status = &mut ended => status?,
            signal = interrupted() => {
                signal?;
                eprintln!("cancelling {job}; interrupt again to leave that to the cluster");
                cancel(&*mapreduce, job).await?;
                tokio::select! {
                    status = &mut ended => status?,
                    signal = interrupted() => {
                        signal?;
                        bail!("{job} is being cancelled; `onefold mr status {job}` shows when");
                    }
                }
            }
        }
    };
    progress.finish();
    print_result(&status, global.format())
}

async fn cancel(mapreduce: &dyn MapReduce, job: JobId) -> anyhow::Result<()> {
    match mapreduce.cancel(job).await {
        // Its end is to be told as it was.
        Ok(()) | Err(MapReduceError::JobEnded { .. }) => Ok(()),
        Err(error) => Err(error).with_context(|| {
            format!("{job} may still run; cancel it with `onefold mr cancel {job}`")
        }),
    }
}

/// Names the option that helps.
fn explain(error: MapReduceError, spec: &JobSpec) -> anyhow::Error {
    let is_here = |path: &String| std::path::Path::new(path).exists();
    let hint = match &error {
        MapReduceError::OutputExists { .. } => "--overwrite replaces the result of an earlier job",
        MapReduceError::NoInput { path } if is_here(path) => {
            "it is a file of this machine: --local reads it here, `onefold fs put` stores it"
        }
        MapReduceError::Files(_) if spec.input.iter().all(is_here) => {
            "these are files of this machine: --local reads them here"
        }
        _ => return error.into(),
    };
    anyhow::anyhow!("{error} ({hint})")
}

/// Runs a job on this machine's files. Ctrl-C gives it up and leaves no output.
async fn run_local(spec: JobSpec) -> anyhow::Result<JobStatus> {
    let options = LocalOptions::default();
    let cancel = Arc::clone(&options.cancel);
    let mut progress = Progress::new("preparing", Unit::Items, 100);
    let described = spec.clone();
    let mut job = tokio::task::spawn_blocking(move || {
        let status = onefold_mapreduce::run_local(spec, &options, |status| {
            show_progress(&mut progress, status);
        });
        progress.finish();
        status
    });
    let ended = tokio::select! {
        ended = &mut job => ended?,
        signal = interrupted() => {
            signal?;
            cancel.store(true, Ordering::Relaxed);
            job.await?
        }
    };
    ended.map_err(|error| match error {
        MapReduceError::NoInput { path } => anyhow::anyhow!(
            "the input {path} does not exist on this machine; without --local it is looked for in \
             the cluster"
        ),
        error => explain(error, &described),
    })
}

fn show_progress(progress: &mut Progress, status: &JobStatus) {
    progress.rename(&status.summary.phase.to_string());
    progress.set(u64::from(status.permille() / 10), 100);
}

fn print_result(status: &JobStatus, format: Format) -> anyhow::Result<ExitCode> {
    if status.summary.phase == Phase::Succeeded {
        show(status, format)?;
        return Ok(ExitCode::SUCCESS);
    }
    if format == Format::Json {
        print_json(status)?;
    }
    let reason = status.error.as_deref().unwrap_or("it was cancelled");
    bail!("{} {}: {reason}", status.summary.job, status.summary.phase);
}

fn show(status: &JobStatus, format: Format) -> anyhow::Result<()> {
    onefold_mapreduce::warnings(status).into_iter().for_each(warn);
    if format == Format::Json {
        return print_json(status);
    }
    let summary = &status.summary;
    println!("job        {} ({})", summary.job, plain(summary.name.clone()));
    println!("state      {} ({} %)", summary.phase, status.permille() / 10);
    println!("maps       {} of {}", summary.maps.done, summary.maps.total);
    println!("reduces    {} of {}", summary.reduces.done, summary.reduces.total);
    println!("input      {}", bytes(status.input_bytes));
    println!("output     {}", plain(status.output.to_string()));
    if let (Some(started), Some(ended)) = (summary.started, summary.ended) {
        let took_ms = ended.get().saturating_sub(started.get());
        println!("took       {}.{:03} s", took_ms / 1000, took_ms % 1000);
    }
    println!("failures   {} attempts", status.failed_attempts);
    for failure in &status.failures {
        println!("           {} on node {}: {}", failure.attempt, failure.node, failure.reason);
    }
    if let Some(error) = &status.error {
        println!("error      {error}");
    }
    // The warnings name the files.
    let groups = status.counters.0.iter();
    for (group, counters) in groups.filter(|(group, _)| !group.starts_with(Counters::FILES_PREFIX))
    {
        for (name, value) in counters {
            println!("counter    {group}.{name} = {value}");
        }
    }
    Ok(())
}

fn warn(warning: String) {
    eprintln!("warning: {}", plain(warning));
}

fn spec(mut arguments: RunArgs, output: Option<&str>) -> anyhow::Result<JobSpec> {
    // Hadoop's word for a job without reducers.
    if arguments.reducer.as_deref() == Some("NONE") {
        (arguments.reducer, arguments.reducers) = (None, Some(0));
    }
    let mut words = arguments.arguments;
    let has_pattern = arguments.pattern.is_some();
    let program = match arguments.mapper {
        Some(mapper) => {
            Program::Streaming { mapper, combiner: arguments.combiner, reducer: arguments.reducer }
        }
        None => {
            ensure!(!words.is_empty(), "which job? Give wordcount, grep or --mapper COMMAND");
            builtin(&words.remove(0), arguments.pattern)?
        }
    };
    // No errors: a variable or the file of settings may give them for every job.
    if has_pattern && !matches!(program, Program::Grep { .. }) {
        warn("--pattern has no effect, since only the job grep takes one".to_owned());
    }
    if matches!(arguments.words, WordsName::Ascii) && program != Program::WordCount {
        warn("--words has no effect, since only the job wordcount takes it".to_owned());
    }
    let mut input = arguments.input;
    let output = match output {
        Some(output) => output.to_owned(),
        None => words.pop().context("where shall the output go? Give --output PATH")?,
    };
    input.extend(words);
    ensure!(!input.is_empty(), "what shall be read? Give --input PATH");
    let mut spec = JobSpec::new(program, input, output);
    spec.overwrite = arguments.overwrite;
    if let Some(class) = &arguments.partitioner {
        properties::check_partitioner(class)?;
    }
    // Flags say it last.
    for property in &arguments.property {
        properties::set(&mut spec, property)?.into_iter().for_each(warn);
    }
    if arguments.reducers.is_some() {
        spec.reducers = arguments.reducers;
    }
    let has_combiner = matches!(spec.program, Program::Streaming { combiner: Some(_), .. });
    if has_combiner && spec.reducers == Some(0) {
        warn("--combiner has no effect in a job without reducers".to_owned());
    }
    if let Some(name) = arguments.name {
        spec.name = name;
    }
    if let Some(seconds) = arguments.task_timeout {
        spec.task_timeout = Duration::from_secs(seconds);
    }
    spec.environment.extend(environment(&arguments.env)?);
    match arguments.input_format {
        Some(FormatName::Text) => spec.set_input_format(InputFormat::Text),
        Some(FormatName::Raw) => spec.set_input_format(InputFormat::Raw),
        None => {}
    }
    if let Some(encoding) = arguments.encoding {
        spec.set_encoding(&encoding);
    }
    if spec.program == Program::WordCount {
        spec.set_words(match arguments.words {
            WordsName::Unicode => Words::Unicode,
            WordsName::Ascii => Words::Ascii,
        });
    }
    Ok(spec)
}

fn builtin(job: &str, pattern: Option<String>) -> anyhow::Result<Program> {
    match job {
        "wordcount" => Ok(Program::WordCount),
        "grep" => {
            let pattern = pattern.context("grep needs a pattern; give --pattern REGEX")?;
            Ok(Program::Grep { pattern })
        }
        other => bail!(
            "there is no built-in job {other:?}; there are wordcount and grep, and commands of \
             your own with --mapper"
        ),
    }
}

fn environment(pairs: &[String]) -> anyhow::Result<BTreeMap<String, String>> {
    let parse = |pair: &String| {
        let (name, value) = pair
            .split_once('=')
            .with_context(|| format!("{pair:?} sets no variable; write NAME=VALUE"))?;
        Ok((name.to_owned(), value.to_owned()))
    };
    pairs.iter().map(parse).collect()
}
