//! From flags to the description of a job.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use onefold_mapreduce::limits::SPLIT_BYTES_MAX;
use onefold_mapreduce::{InputFormat, JobSpec, Program, Setting, Words};

use super::flags::{FormatName, RunArgs, WordsName};
use super::properties::Properties;
use super::side_files::SideFiles;
use super::{classes, module, warn};

/// Defaults come first, then properties, then flags.
pub(super) fn spec(
    mut arguments: RunArgs,
    output: Option<&str>,
    properties: Properties,
    side_files: &SideFiles,
    is_hadoop: bool,
) -> anyhow::Result<JobSpec> {
    let mut words = std::mem::take(&mut arguments.arguments);
    let mut spec = match arguments.mapper.take() {
        Some(mapper) => streaming(mapper, &mut arguments, side_files, is_hadoop)?,
        None => {
            ensure!(
                !words.is_empty(),
                "which job? Give wordcount, grep, sort, index, MODULE.wasm or --mapper COMMAND"
            );
            match words.remove(0) {
                job if module::is_module(&job) => module::spec(&job)?,
                job => builtin(&job, arguments.pattern.clone())?,
            }
        }
    };
    spec.output = match output {
        Some(output) => output.to_owned(),
        None => words.pop().context("where shall the output go? Give --output PATH")?,
    };
    spec.input = [arguments.input.clone(), words].concat();
    ensure!(!spec.input.is_empty(), "what shall be read? Give --input PATH");
    if is_hadoop {
        spec.reducers = Some(1);
        spec.set_input_format(InputFormat::Text);
        spec.configure(Setting::ShortPartNames, "true");
        spec.configure(Setting::ReturnEndsLine, "true");
        spec.configure(Setting::OutputSeparator, "\t");
    }
    properties.apply(&mut spec)?.into_iter().for_each(warn);
    apply_flags(&mut spec, &arguments)?;
    configure(&mut spec, &arguments);
    check_fields(&spec, &arguments)?;
    let says_how_to_split = is_hadoop
        || arguments.input_format.is_some()
        || spec.split_bytes < SPLIT_BYTES_MAX
        || spec.setting(Setting::Maps).is_some();
    if let Program::Streaming { combiner, reducer, .. } = &mut spec.program {
        if spec.reducers == Some(0) && combiner.is_some() {
            warn("--combiner has no effect in a job without reducers".to_owned());
        }
        if spec.reducers == Some(0) && is_hadoop && reducer.take().is_some() {
            warn("-reducer has no effect in a job without reducers".to_owned());
        }
        if !says_how_to_split {
            spec.keep_tables_whole();
        }
    }
    Ok(spec)
}

fn streaming(
    mapper: String,
    arguments: &mut RunArgs,
    side_files: &SideFiles,
    is_hadoop: bool,
) -> anyhow::Result<JobSpec> {
    // Hadoop's word for a job without reducers.
    if arguments.reducer.take_if(|it| it == "NONE").is_some() {
        arguments.reducers = Some(0);
    }
    let aggregate =
        arguments.reducer.take_if(|it| classes::is_aggregate(it) && !side_files.has(it));
    let command = |line: Option<String>| {
        let line = line.map(classes::command).transpose()?.flatten();
        anyhow::Ok(line.map(|line| {
            if is_hadoop { side_files.by_name(with_literal_quotes(&line)) } else { line }
        }))
    };
    let program = Program::Streaming {
        mapper: command(Some(mapper))?.unwrap_or_else(|| "cat".to_owned()),
        combiner: command(arguments.combiner.take())?,
        reducer: command(arguments.reducer.take())?,
    };
    let mut spec = JobSpec::new(program, Vec::new(), "");
    if aggregate.is_some() {
        spec.configure(Setting::Aggregate, "true");
    }
    Ok(spec)
}

/// Hadoop runs a command without a shell, so `awk "{print $2}"` expands nothing.
fn with_literal_quotes(line: &str) -> String {
    let (mut literal, mut quote, mut rest) = (String::new(), None, line.chars().peekable());
    while let Some(character) = rest.next() {
        match (quote, character) {
            (None | Some('"'), '\\') if quote.is_none() || rest.peek() == Some(&'"') => {
                literal.extend([character].into_iter().chain(rest.next()));
                continue;
            }
            (Some('"'), '$' | '`' | '\\') => literal.push('\\'),
            (None, '"' | '\'') => quote = Some(character),
            _ => quote = quote.filter(|it| *it != character),
        }
        literal.push(character);
    }
    literal
}

/// Flags that number a field which cannot be there.
fn check_fields(spec: &JobSpec, arguments: &RunArgs) -> anyhow::Result<()> {
    let is_number = |it: &&str| it.parse::<usize>().is_ok();
    if spec.setting(Setting::Table) == Some("jsonl")
        && let Some(number) = arguments.columns.iter().flat_map(|it| it.split(',')).find(is_number)
    {
        warn(format!("JSON has no order of columns: {number} is the member named \"{number}\""));
    }
    if arguments.key.is_empty() || !matches!(spec.program, Program::Streaming { .. }) {
        return Ok(());
    }
    ensure!(spec.reducers != Some(0), "a job without reducers sorts nothing; leave -k out");
    let separator = |setting| spec.setting(setting).unwrap_or("\t");
    let first_field = |it: &String| it.split(|it: char| !it.is_ascii_digit()).next()?.parse().ok();
    let field: usize = arguments.key.iter().filter_map(first_field).max().unwrap_or(1);
    let fields = spec.setting(Setting::MapKeyFields).and_then(|it| it.parse().ok()).unwrap_or(1);
    ensure!(
        field <= fields
            || separator(Setting::KeySeparator) != separator(Setting::MapOutputSeparator),
        "-k names field {field}, and the mapper's key has {fields}; give -D {}={field}",
        Setting::MapKeyFields.property()
    );
    Ok(())
}

fn builtin(job: &str, pattern: Option<String>) -> anyhow::Result<JobSpec> {
    let program = match job {
        "wordcount" | "sort" | "index" => Program::WordCount,
        "grep" => Program::Grep {
            pattern: pattern.context("grep needs a pattern; give --pattern REGEX")?,
        },
        other => bail!(
            "there is no built-in job {other:?}; there are wordcount, grep, sort and index, and \
             code of your own as MODULE.wasm or with --mapper"
        ),
    };
    let mut spec = JobSpec { name: job.to_owned(), ..JobSpec::new(program, Vec::new(), "") };
    if matches!(job, "sort" | "index") {
        spec.configure(Setting::Builtin, job);
    }
    Ok(spec)
}

fn apply_flags(spec: &mut JobSpec, arguments: &RunArgs) -> anyhow::Result<()> {
    spec.overwrite = arguments.overwrite;
    spec.reducers = arguments.reducers.or(spec.reducers);
    spec.task_timeout = arguments.task_timeout.map_or(spec.task_timeout, Duration::from_secs);
    if let Some(name) = &arguments.name {
        spec.name.clone_from(name);
    }
    spec.environment.extend(environment(&arguments.env)?);
    spec.set_demands(&arguments.sandbox.demands());
    match arguments.input_format {
        Some(FormatName::Raw) => spec.set_input_format(InputFormat::Raw),
        Some(_) => spec.set_input_format(InputFormat::Text),
        None => {}
    }
    if let Some(encoding) = &arguments.encoding {
        spec.set_encoding(encoding);
    }
    // No errors: a variable or the file of settings may give them for every job.
    if arguments.pattern.is_some() && !matches!(spec.program, Program::Grep { .. }) {
        warn("--pattern has no effect, since only the job grep takes one".to_owned());
    }
    let has_words = spec.program == Program::WordCount
        && spec.setting(Setting::Builtin) != Some("sort")
        && spec.setting(Setting::Module).is_none();
    match arguments.words {
        WordsName::Unicode => {}
        WordsName::Ascii if has_words => spec.set_words(Words::Ascii),
        WordsName::Ascii => {
            warn("--words has no effect, since only wordcount and index take it".to_owned())
        }
    }
    Ok(())
}

/// The flags that stand for a setting each.
fn configure(spec: &mut JobSpec, arguments: &RunArgs) {
    let number = |it: Option<u64>| it.map(|it| it.to_string());
    let given = |is_given: bool, value: &str| is_given.then(|| value.to_owned());
    let settings = [
        (Setting::Maps, number(arguments.maps)),
        (Setting::LinesPerMap, number(arguments.lines_per_map)),
        (Setting::WholeFiles, given(arguments.no_split, "true")),
        (Setting::Table, arguments.input_format.and_then(FormatName::table)),
        (Setting::Header, arguments.header.clone()),
        (Setting::Delimiter, arguments.delimiter.clone()),
        (Setting::Columns, arguments.columns.clone()),
        (Setting::RecordBytes, number(arguments.record_bytes)),
        (
            Setting::SortBy,
            given(!arguments.key.is_empty(), &format!("-k{}", arguments.key.join(" -k"))),
        ),
        (Setting::KeySeparator, arguments.field_separator.clone()),
        (Setting::OutputFormat, arguments.output_format.clone().filter(|it| it != "text")),
        (Setting::OutputColumns, arguments.output_columns.clone()),
        (Setting::OutputFolders, arguments.partition_by.clone()),
        (Setting::Compress, given(arguments.compress.is_some(), "true")),
        (Setting::Codec, arguments.compress.clone()),
        (
            Setting::Parts,
            given(arguments.lazy_output && spec.setting(Setting::Parts).is_none(), "nonempty"),
        ),
        (Setting::SkipBadRecords, number(arguments.skip_bad_records)),
        (Setting::Resumable, given(arguments.resumable, "true")),
    ];
    for (setting, value) in settings {
        if let Some(value) = value {
            spec.configure(setting, &value);
        }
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

#[cfg(test)]
mod tests {
    #[test]
    fn quoted_arguments_reach_a_command_of_hadoop_as_they_are() {
        let line = super::with_literal_quotes(r#"printf %s, "{print $2}" '"$x' "\\`'" \" "a\"$b""#);
        let printed = std::process::Command::new("sh").args(["-c", &line]).output().unwrap().stdout;
        assert_eq!(String::from_utf8_lossy(&printed), r#"{print $2},"$x,\\`',",a"$b,"#);
    }
}
