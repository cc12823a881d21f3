//! From flags to the description of a job.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, bail};
use onefold_mapreduce::limits::SPLIT_BYTES_MAX;
use onefold_mapreduce::{
    Dialect, Header, InputFormat, JobDefinition, JobProgram, JobSettings, Load, OutputFormat,
    Parts, Property, TableFormat, Words,
};
use onefold_submission::side_files::SideFiles;

use super::flags::{FormatName, RunArgs, WordsName};
use super::properties::Properties;
use super::words::shell_line;
use super::{classes, module, python, side_files, warn};
use crate::usage::WrongUsage;

/// Defaults come first, then properties, then the variables that a release takes for settings, then flags.
pub(super) fn spec(
    mut arguments: RunArgs,
    output: Option<&str>,
    properties: Properties,
    side_files: &SideFiles,
    is_hadoop: bool,
) -> anyhow::Result<JobDefinition> {
    let mut words = std::mem::take(&mut arguments.arguments);
    let mut spec = match arguments.mapper.take() {
        Some(mapper) => streaming(mapper, &mut arguments, &properties, side_files, is_hadoop)?,
        None => {
            ensure_usage!(
                !words.is_empty(),
                "which job? Give wordcount, grep, sort, convert, index, JOB.py, MODULE.wasm or --mapper COMMAND"
            );
            match words.remove(0) {
                job if python::is_python(&job) => python::spec(&job)?,
                job if module::is_module(&job) => module::spec(&job)?,
                job => builtin(&job, arguments.pattern.clone())?,
            }
        }
    };
    spec.output = match output {
        Some(output) => output.to_owned(),
        None => {
            words.pop().context(WrongUsage::new("where shall the output go? Give --output PATH"))?
        }
    };
    spec.input = [arguments.input.clone(), words].concat();
    ensure_usage!(
        spec.input.is_empty() || arguments.named_input.is_empty(),
        "either all inputs have names or none; give each as --named-input NAME=PATH"
    );
    spec.input.extend(arguments.named_input.iter().map(|(_, path)| path.clone()));
    ensure_usage!(!spec.input.is_empty(), "what shall be read? Give --input PATH");
    if is_hadoop {
        spec.reducers = Some(1);
        spec.settings.input_format = Some(InputFormat::Text);
        spec.settings.short_part_names = true;
        spec.settings.return_ends_line = true;
        spec.settings.output_separator = Some("\t".to_owned());
    }
    properties.apply(&mut spec)?.into_iter().for_each(warn);
    apply_flags(&mut spec, &arguments)?;
    configure(&mut spec.settings, &arguments);
    let mut flags = JobSettings::default();
    configure(&mut flags, &arguments);
    spec.adopt_setting_variables(&flags)?;
    order_commands(&mut spec)?;
    check_fields(&spec, &arguments)?;
    let says_how_to_split = is_hadoop
        || arguments.input_format.is_some()
        || spec.split_bytes < SPLIT_BYTES_MAX
        || spec.settings.maps.is_some();
    if let JobProgram::Commands { combiner, reducer, .. } = &mut spec.program {
        if spec.reducers == Some(0) && combiner.is_some() {
            warn("--combiner has no effect in a job without reducers".to_owned());
        }
        if spec.reducers == Some(0) && is_hadoop && reducer.take().is_some() {
            warn("-reducer has no effect in a job without reducers".to_owned());
        }
        if !says_how_to_split {
            spec.settings.whole_tables = true;
        }
    }
    Ok(spec)
}

fn streaming(
    mapper: String,
    arguments: &mut RunArgs,
    properties: &Properties,
    side_files: &SideFiles,
    is_hadoop: bool,
) -> anyhow::Result<JobDefinition> {
    // Hadoop's word for a job without reducers.
    if arguments.reducer.take_if(|it| it == "NONE").is_some() {
        arguments.reducers = Some(0);
    }
    let aggregate =
        arguments.reducer.take_if(|it| classes::is_aggregate(it) && !side_files.has(it));
    let mut variables = properties.variable_names();
    variables.extend(
        arguments.env.iter().filter_map(|given| given.split('=').next()).map(str::to_owned),
    );
    let command = |line: Option<String>| {
        let line = line.map(classes::command).transpose()?.flatten();
        anyhow::Ok(line.map(|line| {
            let line = if is_hadoop { shell_line(&line, &variables) } else { line };
            side_files::by_name(side_files, &line, is_hadoop)
        }))
    };
    let program = JobProgram::Commands {
        mapper: command(Some(mapper))?.unwrap_or_else(|| "cat".to_owned()),
        combiner: command(arguments.combiner.take())?,
        reducer: command(arguments.reducer.take())?,
    };
    let mut spec = JobDefinition::new(program, Vec::new(), "");
    spec.settings.aggregate = aggregate.is_some();
    Ok(spec)
}

/// Flags that number a field which cannot be there.
fn check_fields(spec: &JobDefinition, arguments: &RunArgs) -> anyhow::Result<()> {
    let is_number = |it: &&str| it.parse::<usize>().is_ok();
    if spec.settings.table == Some(TableFormat::Jsonl)
        && let Some(number) = arguments.columns.iter().flat_map(|it| it.split(',')).find(is_number)
    {
        warn(format!("JSON has no order of columns: {number} is the member named \"{number}\""));
    }
    if arguments.key.is_empty() || !spec.has_commands() {
        return Ok(());
    }
    ensure_usage!(spec.reducers != Some(0), "a job without reducers sorts nothing; leave -k out");
    let key_separator = spec.settings.key_separator.as_deref().unwrap_or("\t");
    let map_separator = spec.settings.map_output_separator.as_deref().unwrap_or("\t");
    let first_field = |it: &String| it.split(|it: char| !it.is_ascii_digit()).next()?.parse().ok();
    let field: usize = arguments.key.iter().filter_map(first_field).max().unwrap_or(1);
    let fields = spec.settings.map_key_fields.unwrap_or(1);
    ensure_usage!(
        field <= fields || key_separator != map_separator,
        "-k names field {field}, and the mapper's key has {fields}; give -D \
         stream.num.map.output.key.fields={field}"
    );
    Ok(())
}

fn builtin(job: &str, pattern: Option<String>) -> anyhow::Result<JobDefinition> {
    let program = match job {
        "wordcount" => JobProgram::WordCount,
        "sort" => JobProgram::Sort,
        "convert" => JobProgram::Convert,
        "index" => JobProgram::Index,
        "grep" => JobProgram::Grep {
            pattern: pattern
                .context(WrongUsage::new("grep needs a pattern; give --pattern REGEX"))?,
        },
        other => bail!(WrongUsage(format!(
            "there is no built-in job {other:?}; there are wordcount, grep, sort, convert and index, and \
             code of your own as JOB.py, as MODULE.wasm or with --mapper"
        ))),
    };
    Ok(JobDefinition::new(program, Vec::new(), ""))
}

fn apply_flags(spec: &mut JobDefinition, arguments: &RunArgs) -> anyhow::Result<()> {
    spec.overwrite = arguments.overwrite;
    spec.reducers = arguments.reducers.or(spec.reducers);
    spec.task_timeout = arguments.task_timeout.map_or(spec.task_timeout, Duration::from_secs);
    if let Some(name) = &arguments.name {
        spec.name.clone_from(name);
    }
    spec.environment.extend(environment(&arguments.env)?);
    spec.adopt_released_variables();
    match arguments.input_format {
        Some(FormatName::Raw) => spec.settings.input_format = Some(InputFormat::Raw),
        Some(_) => spec.settings.input_format = Some(InputFormat::Text),
        None => {}
    }
    // No errors: a variable or the file of settings may give them for every job.
    if arguments.pattern.is_some() && !matches!(spec.program, JobProgram::Grep { .. }) {
        warn("--pattern has no effect, since only the job grep takes one".to_owned());
    }
    let has_words = matches!(spec.program, JobProgram::WordCount | JobProgram::Index);
    match arguments.words {
        WordsName::Unicode => {}
        WordsName::Ascii if has_words => spec.settings.words = Some(Words::Ascii),
        WordsName::Ascii => {
            warn("--words has no effect, since only wordcount and index take it".to_owned())
        }
    }
    Ok(())
}

/// The flags that stand for a setting each.
fn configure(settings: &mut JobSettings, arguments: &RunArgs) {
    configure_input(settings, arguments);
    configure_output(settings, arguments);
    configure_sandbox(settings, arguments);
    configure_order(settings, arguments);
    set(&mut settings.key_separator, arguments.field_separator.clone());
    set(&mut settings.skip_bad_records, number(arguments.skip_bad_records));
    settings.resumable |= arguments.resumable;
    settings.all_files |= arguments.all_files;
    settings.merge_schema |= arguments.merge_schema;
    set(&mut settings.load, arguments.append.then_some(Load::Append));
    set(&mut settings.load, arguments.overwrite_partitions.then_some(Load::OverwritePartitions));
}

fn configure_order(settings: &mut JobSettings, arguments: &RunArgs) {
    let options = format!("-k{}", arguments.key.join(" -k"));
    let comparator =
        Property::named("mapreduce.partition.keycomparator.options").expect("it is a property");
    if comparator.allows(&options) {
        settings.sort_by = Some(options);
    } else if !arguments.key.is_empty() {
        settings.sort_by = None;
        settings.sort_columns.clone_from(&arguments.key);
    }
    settings.sort_numeric = arguments.numeric_sort;
    settings.sort_reverse = arguments.reverse;
    settings.sort_unique = arguments.unique;
    settings.sort_stable = arguments.stable;
}

/// For commands, `-n` and `-r` are options of Hadoop's comparator.
fn order_commands(spec: &mut JobDefinition) -> anyhow::Result<()> {
    if !spec.has_commands() {
        return Ok(());
    }
    let JobSettings { sort_by, sort_numeric, sort_reverse, .. } = &mut spec.settings;
    for (is_given, option) in [(sort_numeric, " -n"), (sort_reverse, " -r")] {
        if std::mem::take(is_given) {
            ensure_usage!(
                spec.reducers != Some(0),
                "a job without reducers sorts nothing; leave{option} out"
            );
            sort_by.get_or_insert_default().push_str(option);
        }
    }
    Ok(())
}

fn configure_input(settings: &mut JobSettings, arguments: &RunArgs) {
    set(&mut settings.encoding, arguments.encoding.clone());
    set(&mut settings.maps, number(arguments.maps));
    set(&mut settings.lines_per_map, number(arguments.lines_per_map));
    settings.whole_files |= arguments.no_split;
    set(&mut settings.table, arguments.input_format.and_then(FormatName::table));
    match arguments.header.as_deref() {
        Some("keep") => settings.header = Some(Header::Keep),
        Some("skip") => settings.header = Some(Header::Skip),
        Some(_) => settings.header = Some(Header::None),
        None => {}
    }
    set(&mut settings.delimiter, arguments.delimiter.clone());
    set(&mut settings.columns, arguments.columns.clone());
    set(&mut settings.column_types, arguments.column_types.clone());
    settings.union_by_name = arguments.union_by_name;
    settings.dialect = match arguments.dialect.as_deref() {
        Some("spark") => Dialect::Spark,
        Some("mysql") => Dialect::Mysql,
        Some("postgres") => Dialect::Postgres,
        Some("unquoted") => Dialect::Unquoted,
        _ => Dialect::Standard,
    };
    set(&mut settings.null, arguments.null.clone());
    set(&mut settings.skip_lines, number(arguments.skip_lines));
    set(&mut settings.record_bytes, number(arguments.record_bytes));
}

fn configure_output(settings: &mut JobSettings, arguments: &RunArgs) {
    let format = match arguments.output_format.as_deref() {
        Some("parquet") => Some(OutputFormat::Parquet),
        Some("csv") => Some(OutputFormat::Csv),
        Some("tsv") => Some(OutputFormat::Tsv),
        Some("jsonl") => Some(OutputFormat::Jsonl),
        _ => None,
    };
    set(&mut settings.output_format, format);
    set(&mut settings.output_columns, arguments.output_columns.clone());
    set(&mut settings.output_folders, arguments.partition_by.clone());
    if let Some(codec) = &arguments.compress {
        settings.compress = Some(true);
        settings.codec = Some(codec.clone());
    }
    if arguments.lazy_output && settings.parts.is_none() {
        settings.parts = Some(Parts::Nonempty);
    }
}

fn configure_sandbox(settings: &mut JobSettings, arguments: &RunArgs) {
    let demands = arguments.sandbox.demands();
    settings.network |= demands.network;
    settings.strict_sandbox |= demands.strict;
    set(&mut settings.memory_bytes, demands.memory_bytes);
    set(&mut settings.processes, demands.processes);
    set(&mut settings.time_limit_seconds, demands.seconds);
}

/// A flag that is not given leaves what a property has set.
fn set<T>(setting: &mut Option<T>, flag: Option<T>) {
    if flag.is_some() {
        *setting = flag;
    }
}

fn number(flag: Option<u64>) -> Option<usize> {
    flag.map(|number| usize::try_from(number).unwrap_or(usize::MAX))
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
    use clap::Parser;
    use onefold_mapreduce::JobSpec;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        job: RunArgs,
    }

    /// The job of these flags, which a cluster below level 4 has to accept.
    fn job(flags: &str) -> JobDefinition {
        let words = "run --mapper cat --input /b/in".split(' ').chain(flags.split(' '));
        let arguments = Line::try_parse_from(words).unwrap().job;
        let properties = Properties::of(&arguments).unwrap();
        let mut side_files = side_files::of(&arguments).unwrap();
        let mut job = spec(arguments, Some("/b/out"), properties, &side_files, false).unwrap();
        side_files.prepare(&mut job).unwrap();
        JobSpec::try_from(&job).unwrap();
        job
    }

    #[test]
    fn the_variable_of_a_setting_counts_as_in_release_0_3() {
        let alone = job("--env onefold_maps=3");
        assert_eq!(alone.settings.maps, None);
        assert_eq!(alone.variables()["onefold_maps"], "3");

        assert_eq!(job("--no-split --env onefold_maps=3").settings.maps, Some(3));
        assert_eq!(job("--no-split -D onefold_maps=3").settings.maps, Some(3));
        assert_eq!(job("--archives /b/a.zip --env onefold_maps=3").settings.maps, Some(3));
        assert_eq!(job("-D onefold.maps=2 --env onefold_maps=3").settings.maps, Some(3));

        let flagged = job("--maps 4 --env onefold_maps=3");
        assert_eq!(flagged.settings.maps, Some(4));
        assert_eq!(flagged.variables()["onefold_maps"], "4");
    }

    #[test]
    fn the_variables_of_the_sandbox_count_unless_a_flag_does() {
        let flags = "--env onefold_sandbox_seconds=5 -D onefold.sandbox.processes=6 --processes 7";
        let settings = job(flags).settings;
        assert_eq!(settings.time_limit_seconds, Some(5));
        assert_eq!(settings.processes, Some(7));
    }

    #[test]
    fn commands_see_a_property_as_it_was_written_unless_a_flag_replaces_it() {
        let written = job("-D mapred.output.compress=False");
        assert_eq!(written.settings.compress, Some(false));
        assert_eq!(written.variables()["mapred_output_compress"], "False");
        let replaced = job("-D mapred.output.compress=False --compress gzip");
        assert_eq!(replaced.variables()["mapred_output_compress"], "true");
    }
}
