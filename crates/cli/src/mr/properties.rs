//! `-D NAME=VALUE`, as Hadoop's tools take it. A property of Hadoop is heeded, or known not to change the
//! result, or refused. Other names are the user's own.

use std::time::Duration;

use anyhow::{Context, bail, ensure};
use onefold_mapreduce::limits::SPLIT_BYTES_MAX;
use onefold_mapreduce::{JobSpec, KeySetting};

/// Beginnings of the names that Hadoop reads, old ones included.
const HADOOP: &[&str] = &[
    "aggregator.",
    "fs.default",
    "io.compression.",
    "key.value.separator.",
    "map.output.",
    "mapred.",
    "mapreduce.",
    "num.key.fields.",
    "reduce.output.",
    "stream.",
    "textinputformat.",
    "tmparchives",
    "tmpfiles",
    "total.order.partitioner.",
    "xmlinput.",
];

/// Beginnings of the names that only tune how Hadoop runs a job, or where it stores files.
const TUNING: &[&str] = &[
    "dfs.",
    "fs.s3",
    "io.file.buffer.",
    "io.sort.",
    "yarn.",
    "mapred.child.java.",
    "mapred.child.ulimit",
    "mapred.compress.map.output",
    "mapred.fairscheduler.",
    "mapred.job.map.",
    "mapred.job.priority",
    "mapred.job.queue.",
    "mapred.job.reduce.",
    "mapred.job.reuse.",
    "mapred.job.shuffle.",
    "mapred.job.tracker",
    "mapred.map.child.java.",
    "mapred.map.max.attempts",
    "mapred.map.output.compression.",
    "mapred.map.tasks",
    "mapred.output.compression.",
    "mapred.reduce.child.java.",
    "mapred.reduce.max.attempts",
    "mapred.reduce.parallel.",
    "mapred.reduce.slowstart.",
    "mapred.reduce.tasks.speculative.",
    "mapred.tasktracker.",
    "mapreduce.am.",
    "mapreduce.client.",
    "mapreduce.fileoutputcommitter.algorithm.",
    "mapreduce.framework.name",
    "mapreduce.input.fileinputformat.list-status.",
    "mapreduce.job.counters.",
    "mapreduce.job.jvm.",
    "mapreduce.job.maps",
    "mapreduce.job.max.split.locations",
    "mapreduce.job.priority",
    "mapreduce.job.queuename",
    "mapreduce.job.reduce.slowstart.",
    "mapreduce.job.running.",
    "mapreduce.job.speculative.",
    "mapreduce.job.split.metainfo.",
    "mapreduce.job.tags",
    "mapreduce.job.ubertask.",
    "mapreduce.job.user.classpath.",
    "mapreduce.jobtracker.",
    "mapreduce.map.combine.minspills",
    "mapreduce.map.cpu.",
    "mapreduce.map.java.",
    "mapreduce.map.log.",
    "mapreduce.map.maxattempts",
    "mapreduce.map.memory.",
    "mapreduce.map.output.compress",
    "mapreduce.map.sort.",
    "mapreduce.map.speculative",
    "mapreduce.output.fileoutputformat.compress.",
    "mapreduce.reduce.cpu.",
    "mapreduce.reduce.input.buffer.",
    "mapreduce.reduce.java.",
    "mapreduce.reduce.log.",
    "mapreduce.reduce.maxattempts",
    "mapreduce.reduce.memory.",
    "mapreduce.reduce.merge.",
    "mapreduce.reduce.shuffle.",
    "mapreduce.reduce.speculative",
    "mapreduce.task.io.sort.",
    "mapreduce.task.profile",
    "mapreduce.task.userlog.",
    "mapreduce.tasktracker.",
];

/// Properties that have one value here: their names, that value, and how to do without another one.
const FIXED: &[(&[&str], &str, &str)] = &[
    (
        &["mapreduce.output.fileoutputformat.compress", "mapred.output.compress"],
        "false",
        "output is not compressed",
    ),
    (
        &["mapreduce.output.textoutputformat.separator", "mapred.textoutputformat.separator"],
        "\t",
        "let the reducer write the separator that you want",
    ),
    (
        &["textinputformat.record.delimiter"],
        "\n",
        "with --input-format raw a mapper gets whole files, and can find their records itself",
    ),
    (
        &["mapreduce.input.fileinputformat.input.dir.recursive", "mapred.input.dir.recursive"],
        "true",
        "a folder is read with all below it; a pattern can name its files alone",
    ),
    (&["mapreduce.fileoutputcommitter.marksuccessfuljobs"], "true", "_SUCCESS is always written"),
    (
        &["stream.reduce.input.field.separator", "stream.reduce.output.field.separator"],
        "\t",
        "a reducer reads KEY<TAB>VALUE, and what it writes is stored as it is",
    ),
    (&["stream.non.zero.exit.is.failure"], "true", "end the command with `|| true`"),
];

/// Settings of keys, and the names that they had before Hadoop 2.
const KEYS: [(KeySetting, Option<&str>); 5] = [
    (KeySetting::Fields, None),
    (KeySetting::FieldSeparator, None),
    (KeySetting::KeySeparator, Some("map.output.key.field.separator")),
    (KeySetting::PartitionBy, Some("mapred.text.key.partitioner.options")),
    (KeySetting::SortBy, Some("mapred.text.key.comparator.options")),
];

/// Refuses a partitioner other than the one whose options are heeded.
pub fn check_partitioner(class: &str) -> anyhow::Result<()> {
    check_class(class, "KeyFieldBasedPartitioner")
}

fn check_class(class: &str, known: &str) -> anyhow::Result<()> {
    let packages =
        ["org.apache.hadoop.mapred.lib.", "org.apache.hadoop.mapreduce.lib.partition.", ""];
    ensure!(
        packages.iter().any(|package| class.strip_prefix(package) == Some(known)),
        "the class {class} is not supported, since no Java runs here; there is {known}"
    );
    Ok(())
}

/// Applies a property. Answers a warning if it has no effect.
pub fn set(spec: &mut JobSpec, property: &str) -> anyhow::Result<Option<String>> {
    let (name, value) = property
        .split_once('=')
        .with_context(|| format!("-D {property} sets nothing; write -D NAME=VALUE"))?;
    let no_number = || format!("-D {name} takes a number");
    let number = || value.parse::<u64>().with_context(no_number);
    if let Some((setting, _)) =
        KEYS.iter().find(|(it, old)| it.property() == name || *old == Some(name))
    {
        spec.set_key(*setting, value);
        return Ok(None);
    }
    match name {
        "num.key.fields.for.partition" => {
            spec.set_key(KeySetting::PartitionBy, &format!("-k1,{}", number()?));
        }
        "mapreduce.job.partitioner.class" | "mapred.partitioner.class" => check_partitioner(value)?,
        "mapreduce.job.output.key.comparator.class" | "mapred.output.key.comparator.class" => {
            check_class(value, "KeyFieldBasedComparator")?;
        }
        "mapreduce.job.reduces" | "mapred.reduce.tasks" => {
            spec.reducers = Some(value.parse().with_context(no_number)?);
        }
        "mapreduce.job.name" | "mapred.job.name" => value.clone_into(&mut spec.name),
        "mapreduce.task.timeout" | "mapred.task.timeout" => {
            spec.task_timeout = match number()? {
                // Hadoop's word for none.
                0 => Duration::from_secs(u32::MAX.into()),
                milliseconds => Duration::from_millis(milliseconds),
            };
        }
        "mapreduce.input.fileinputformat.split.maxsize" | "mapred.max.split.size" => {
            spec.split_bytes = number()?.min(SPLIT_BYTES_MAX);
        }
        // People raise it to keep their files whole.
        "mapreduce.input.fileinputformat.split.minsize" | "mapred.min.split.size" => ensure!(
            number()? <= SPLIT_BYTES_MAX,
            "-D {name} can be at most {SPLIT_BYTES_MAX}; with --input-format raw a mapper gets \
             whole files"
        ),
        _ => return set_variable(spec, name, value),
    }
    Ok(None)
}

/// Makes a variable of a property that no field of the job stands for, unless the result depends on it.
fn set_variable(spec: &mut JobSpec, name: &str, value: &str) -> anyhow::Result<Option<String>> {
    let is_among = |beginnings: &[&str]| beginnings.iter().any(|it| name.starts_with(it));
    // As Hadoop Streaming does it: a shell drops variables with other characters.
    let variable = name.replace(|character: char| !character.is_ascii_alphanumeric(), "_");
    let mut warning = None;
    if let Some((_, only, remedy)) = FIXED.iter().find(|(names, ..)| names.contains(&name)) {
        ensure!(
            value.eq_ignore_ascii_case(only),
            "-D {name} is supported only as {only:?}: {remedy}"
        );
    } else if is_among(TUNING) {
        warning = Some(format!("-D {name} tunes Hadoop, and has no effect here"));
    } else if is_among(HADOOP) {
        bail!(
            "-D {name} is not supported, and the result may depend on it; leave it out, or give \
             --env {variable}=VALUE if only your commands read it"
        );
    }
    spec.environment.insert(name.replace('.', "_"), value.to_owned());
    spec.environment.insert(variable, value.to_owned());
    Ok(warning)
}

#[cfg(test)]
mod tests {
    use onefold_mapreduce::Program;

    use super::*;

    fn spec() -> JobSpec {
        JobSpec::new(Program::WordCount, Vec::new(), "/b/out")
    }

    #[test]
    fn properties_are_flags_or_variables() {
        let mut spec = spec();
        for property in [
            "mapred.reduce.tasks=3",
            "mapreduce.job.name=nightly",
            "mapred.max.split.size=4096",
            "mapreduce.task.timeout=0",
            "mapred.output.compress=FALSE",
            "my.first-day=2024=1",
        ] {
            assert_eq!(set(&mut spec, property).expect(property), None);
        }
        assert_eq!((spec.reducers, spec.name.as_str()), (Some(3), "nightly"));
        assert_eq!(spec.split_bytes, 4096);
        assert!(spec.task_timeout > Duration::from_secs(365 * 86_400));
        assert_eq!(spec.environment["my_first_day"], "2024=1");
    }

    #[test]
    fn old_and_new_names_set_the_same_key_fields() {
        let with = |properties: [&str; 3]| {
            let mut spec = spec();
            for property in properties {
                assert_eq!(set(&mut spec, property).expect(property), None);
            }
            spec
        };
        let old = with([
            "num.key.fields.for.partition=2",
            "mapred.text.key.comparator.options=-nr",
            "mapred.output.key.comparator.class=org.apache.hadoop.mapred.lib.KeyFieldBasedComparator",
        ]);
        let new = with([
            "mapreduce.partition.keypartitioner.options=-k1,2",
            "mapreduce.partition.keycomparator.options=-nr",
            "mapreduce.job.partitioner.class=KeyFieldBasedPartitioner",
        ]);
        assert_eq!(old, new);
        assert_ne!(old, spec());
        check_partitioner("com.example.KeyFieldBasedPartitioner").expect_err("the user's own");
    }

    #[test]
    fn tuning_is_accepted_with_a_warning() {
        for name in ["mapreduce.map.memory.mb", "mapred.job.queue.name", "dfs.replication"] {
            let warning = set(&mut spec(), &format!("{name}=2")).expect(name);
            assert!(warning.is_some_and(|warning| warning.contains(name)), "{name}");
        }
    }

    #[test]
    fn what_would_change_the_result_is_refused_by_name() {
        for property in [
            "nothing",
            "mapreduce.job.reduces=many",
            "mapreduce.output.fileoutputformat.compress=true",
            "mapred.textoutputformat.separator=;",
            "textinputformat.record.delimiter=#",
            "mapreduce.input.fileinputformat.input.dir.recursive=false",
            "mapreduce.input.lineinputformat.linespermap=1",
            "mapreduce.input.pathFilter.class=OnlyLogs",
            "mapreduce.map.env=A=1",
            "mapreduce.map.failures.maxpercent=5",
            "mapred.min.split.size=9223372036854775807",
            "key.value.separator.in.input.line=,",
            "stream.map.input.ignoreKey=false",
            "mapreduce.of.a.later.version=1",
        ] {
            let name = property.split('=').next().expect("a first part");
            let error = set(&mut spec(), property).expect_err(property).to_string();
            assert!(error.contains(name), "{error}");
        }
    }
}
