//! `-D NAME=VALUE`, as Hadoop's tools take it. A property of Hadoop is heeded, or refused because it
//! would change the result, or passed to the commands with a warning. Other names are the user's own.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use onefold_mapreduce::limits::{MAP_TASKS_MAX, SPLIT_BYTES_MAX};
use onefold_mapreduce::{JobDefinition, JobProgram, Parts, Property};
use serde::Deserialize;

use super::RunArgs;
use super::classes::among;
use crate::fs::uri;

/// Beginnings of the names that Hadoop reads, old ones included.
const HADOOP: &[&str] = &[
    "aggregate.max.",
    "aggregator.",
    "io.compression.",
    "key.value.separator.",
    "map.output.",
    "mapred.",
    "mapreduce.",
    "num.key.fields.",
    "reduce.output.",
    "stream.",
    "textinputformat.",
    "tmpjars",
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
    "stream.jobconf.truncate.",
    "stream.tmpdir",
    "mapred.local.dir",
    "mapred.system.dir",
    "mapred.temp.dir",
    "mapreduce.application.classpath",
    "mapreduce.cluster.",
    "mapreduce.jobhistory.",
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
    "mapred.map.output.compression.",
    "mapred.output.committer.",
    "mapred.output.compression.",
    "mapred.reduce.child.java.",
    "mapred.reduce.parallel.",
    "mapred.reduce.slowstart.",
    "mapred.tasktracker.",
    "mapreduce.am.",
    "mapreduce.client.",
    "mapreduce.fileoutputcommitter.algorithm.",
    "mapreduce.framework.name",
    "mapreduce.input.fileinputformat.list-status.",
    "mapreduce.job.acl-",
    "mapreduce.job.counters.",
    "mapreduce.job.jvm.",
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
    "mapreduce.map.memory.",
    "mapreduce.map.output.compress",
    "mapreduce.map.sort.",
    "mapreduce.output.fileoutputformat.compress.",
    "mapreduce.outputcommitter.",
    "mapreduce.reduce.cpu.",
    "mapreduce.reduce.input.buffer.",
    "mapreduce.reduce.java.",
    "mapreduce.reduce.log.",
    "mapreduce.reduce.memory.",
    "mapreduce.reduce.merge.",
    "mapreduce.reduce.shuffle.",
    "mapreduce.task.io.sort.",
    "mapreduce.task.profile",
    "mapreduce.task.userlog.",
    "mapreduce.tasktracker.",
];

/// Beginnings of the names with which Hadoop would read or write other data. So would it with most
/// classes, whose names end in `.class`.
const CHANGES_RESULT: &[&str] = &[
    "aggregate.max.num.unique.values",
    "aggregator.descriptor.",
    "mapred.input.dir.formats",
    "mapred.input.dir.mappers",
    "mapred.join.",
    "mapred.linerecordreader.maxlength",
    "mapred.output.key.comparator",
    "mapred.text.key",
    "mapreduce.input.fileinputformat.inputdir",
    "mapreduce.input.linerecordreader.line.maxlength",
    "mapreduce.input.multipleinputs.",
    "mapreduce.job.output.key.comparator",
    "mapreduce.join.",
    "mapreduce.map.output.key.field",
    "mapreduce.partition.",
    "stream.",
];

/// Properties that have one value here.
struct Fixed {
    names: Names,
    value: &'static str,
    /// Whether another value asks for other data, and is refused. Else it gets a warning.
    changes_result: bool,
    /// What happens here, or how to do without another value.
    remedy: &'static str,
}

const FIXED: &[Fixed] = &[
    Fixed {
        names: &[
            "mapreduce.input.fileinputformat.input.dir.recursive",
            "mapred.input.dir.recursive",
        ],
        value: "true",
        // Without it, Hadoop fails at a folder within the input.
        changes_result: false,
        remedy: "a folder is read with all below it; a pattern can name its files alone",
    },
    Fixed {
        names: &["mapreduce.input.fileinputformat.input.dir.nonrecursive.ignore.subdirs"],
        value: "false",
        changes_result: true,
        remedy: "a folder is read with all below it; a pattern can name its files alone",
    },
    Fixed {
        names: &["mapreduce.fileoutputcommitter.marksuccessfuljobs"],
        value: "true",
        changes_result: false,
        remedy: "_SUCCESS is always written",
    },
    Fixed {
        names: &[
            "stream.map.input",
            "stream.map.output",
            "stream.reduce.input",
            "stream.reduce.output",
        ],
        value: "text",
        changes_result: true,
        remedy: "-io knows only lines; with --input-format raw a mapper gets whole files",
    },
    Fixed {
        names: &[
            "mapreduce.map.output.key.class",
            "mapreduce.map.output.value.class",
            "mapreduce.job.output.key.class",
            "mapreduce.job.output.value.class",
            "mapred.mapoutput.key.class",
            "mapred.mapoutput.value.class",
            "mapred.output.key.class",
            "mapred.output.value.class",
        ],
        value: "org.apache.hadoop.io.Text",
        // Hadoop Streaming sets them itself.
        changes_result: false,
        remedy: "keys and values are text",
    },
    Fixed {
        names: &["mapreduce.job.inputformat.class"],
        value: "org.apache.hadoop.mapreduce.lib.input.TextInputFormat",
        changes_result: true,
        remedy: "-inputformat knows some others",
    },
    Fixed {
        names: &["mapreduce.job.outputformat.class"],
        value: "org.apache.hadoop.mapreduce.lib.output.TextOutputFormat",
        changes_result: true,
        remedy: "-outputformat knows another one",
    },
    Fixed {
        names: &["mapred.create.symlink"],
        value: "yes",
        changes_result: false,
        remedy: "files that are sent along are always linked",
    },
];

/// Settings that only say how often a task is run.
const SCHEDULING: [&str; 4] = [
    "mapreduce.map.maxattempts",
    "mapreduce.reduce.maxattempts",
    "mapreduce.map.speculative",
    "mapreduce.reduce.speculative",
];

/// The names of the properties that are heeded here and are no [`Property`], the present one first.
type Names = &'static [&'static str];
const ARCHIVES: Names = &["mapreduce.job.cache.archives", "mapred.cache.archives", "tmparchives"];
const COMPARATOR: Names =
    &["mapreduce.job.output.key.comparator.class", "mapred.output.key.comparator.class"];
const FILES: Names = &["mapreduce.job.cache.files", "mapred.cache.files", "tmpfiles"];
const FILE_SYSTEM: Names = &["fs.defaultFS", "fs.default.name"];
const INPUT_FORMAT: Names = &["mapred.input.format.class"];
const KEY_END: Names = &[
    "mapreduce.input.keyvaluelinerecordreader.key.value.separator",
    "key.value.separator.in.input.line",
];
const LINES: Names =
    &["mapreduce.input.lineinputformat.linespermap", "mapred.line.input.format.linespermap"];
const MAPS: Names = &["mapreduce.job.maps", "mapred.map.tasks"];
const NAME: Names = &["mapreduce.job.name", "mapred.job.name"];
const OUTPUT_FORMAT: Names = &["mapred.output.format.class"];
const PARTITIONER: Names = &["mapreduce.job.partitioner.class", "mapred.partitioner.class"];
const REDUCES: Names = &["mapreduce.job.reduces", "mapred.reduce.tasks"];
const SPLIT_MAX: Names =
    &["mapreduce.input.fileinputformat.split.maxsize", "mapred.max.split.size"];
const SPLIT_MIN: Names =
    &["mapreduce.input.fileinputformat.split.minsize", "mapred.min.split.size"];
const TIMEOUT: Names = &["mapreduce.task.timeout", "mapred.task.timeout"];

/// A larger file is no configuration of a job.
const FILE_BYTES_MAX: u64 = 1 << 20;

#[derive(Deserialize)]
struct Assignment {
    name: String,
    #[serde(default)]
    value: String,
}

/// The properties that nothing has heeded yet. Of two with one meaning the later counts.
#[derive(Default)]
pub(super) struct Properties {
    left: Vec<Assignment>,
    /// The variables for those that were heeded, under each of their names.
    variables: BTreeMap<String, String>,
}

impl Properties {
    /// The variables under which commands see the properties that nothing has heeded yet.
    pub(super) fn variable_names(&self) -> Vec<String> {
        self.left.iter().map(|assignment| variable_name(&assignment.name)).collect()
    }

    /// Those of `-conf`, of `-D`, and of the flags that stand for one.
    pub(super) fn of(arguments: &RunArgs) -> anyhow::Result<Self> {
        let mut all = Self::default();
        for path in &arguments.conf {
            all.left.extend(
                read_file(path).with_context(|| format!("cannot read -conf {}", path.display()))?,
            );
        }
        arguments.property.iter().try_for_each(|it| all.add(it))?;
        for (name, value) in [
            (INPUT_FORMAT[0], &arguments.inputformat),
            (OUTPUT_FORMAT[0], &arguments.outputformat),
            (PARTITIONER[0], &arguments.partitioner),
            (FILE_SYSTEM[0], &arguments.fs),
            ("yarn.resourcemanager.address", &arguments.jt),
            ("stream.map.input", &arguments.io),
        ] {
            all.left.extend(value.clone().map(|value| Assignment { name: name.to_owned(), value }));
        }
        if let Some(reader) = &arguments.inputreader {
            let (class, options) = reader
                .split_once(',')
                .context("-inputreader takes StreamXmlRecordReader,begin=TEXT,end=TEXT")?;
            among(class, &["StreamXmlRecordReader", "StreamXmlRecord"])?;
            options.split(',').try_for_each(|it| all.add(&format!("stream.recordreader.{it}")))?;
        }
        Ok(all)
    }

    fn add(&mut self, property: &str) -> anyhow::Result<()> {
        let (name, value) = property
            .split_once('=')
            .with_context(|| format!("-D {property} sets nothing; write -D NAME=VALUE"))?;
        self.left.push(Assignment { name: name.trim().to_owned(), value: value.to_owned() });
        Ok(())
    }

    fn take(&mut self, names: Names) -> Option<String> {
        let value = self.left.extract_if(.., |it| names.contains(&it.name.as_str())).last()?.value;
        // Nodes set these to what came of them.
        if ![FILES, MAPS, NAME, REDUCES].contains(&names) {
            self.variables.extend(names.iter().map(|name| (name.replace('.', "_"), value.clone())));
        }
        Some(value)
    }

    fn number(&mut self, names: Names) -> anyhow::Result<Option<u64>> {
        let number = self.take(names).map(|it| it.trim().parse());
        number.transpose().with_context(|| format!("-D {} takes a number", names[0]))
    }

    fn class(&mut self, names: Names, known: Names) -> anyhow::Result<Option<&'static str>> {
        self.take(names).map(|class| among(&class, known)).transpose()
    }

    /// Heeds those that say where the job's files are.
    pub(super) fn move_to_flags(&mut self, arguments: &mut RunArgs) -> anyhow::Result<()> {
        for (names, paths) in [(FILES, &mut arguments.files), (ARCHIVES, &mut arguments.archives)] {
            paths.extend(
                self.take(names).iter().flat_map(|list| list.split(',')).map(PathBuf::from),
            );
        }
        if let Some(system) = self.take(FILE_SYSTEM) {
            let is_local = system == "local" || uri::local(&system).is_some();
            ensure!(
                is_local || uri::without_scheme(&system) == "/" || !system.contains('/'),
                "-fs {system} is not supported; there are hdfs://… for the cluster, and local"
            );
            arguments.local |= is_local;
        }
        Ok(())
    }

    /// Heeds all others. Answers a warning for each that has no effect.
    pub(super) fn apply(mut self, spec: &mut JobDefinition) -> anyhow::Result<Vec<String>> {
        self.apply_formats(spec)?;
        self.apply_numbers(spec)?;
        if let Some(name) = self.take(NAME) {
            spec.name = name;
        }
        self.class(COMPARATOR, &["KeyFieldBasedComparator"])?;
        let partitioner =
            self.class(PARTITIONER, &["KeyFieldBasedPartitioner", "HashPartitioner"])?;
        let mut warnings = Vec::new();
        for (names, class) in [(LINES, "NLineInputFormat"), (KEY_END, "KeyValueTextInputFormat")] {
            warnings
                .extend(self.take(names).map(|_| {
                    format!("-D {} has no effect without -inputformat {class}", names[0])
                }));
        }
        // A value of the wrong type does no harm if a later one replaces it.
        let mut errors = BTreeMap::new();
        for Assignment { name, value } in self.left {
            match Property::named(&name) {
                Some(setting) if is_idle(spec, setting, &value) => {
                    warnings.push(format!("-D {name}={value} has no effect on this job"));
                }
                Some(setting) => {
                    errors.insert(setting.name(), setting.set(spec, &value).err());
                    spec.set_setting_variables(&name, &value);
                }
                None => warnings.extend(set_variable(spec, &name, &value)?),
            }
        }
        if let Some(error) = errors.into_values().flatten().next() {
            return Err(error.into());
        }
        ensure!(
            partitioner != Some("HashPartitioner") || spec.settings.partition_by.is_none(),
            "HashPartitioner has no options; take KeyFieldBasedPartitioner"
        );
        spec.environment.extend(self.variables);
        Ok(warnings)
    }

    fn apply_formats(&mut self, spec: &mut JobDefinition) -> anyhow::Result<()> {
        let known = &[
            "TextInputFormat",
            "KeyValueTextInputFormat",
            "NLineInputFormat",
            "CombineTextInputFormat",
        ];
        let format = self.class(INPUT_FORMAT, known)?;
        match format {
            Some("NLineInputFormat") => {
                let lines = self.number(LINES)?.unwrap_or(1);
                spec.settings.lines_per_map = Some(lines.try_into().unwrap_or(usize::MAX));
            }
            Some("KeyValueTextInputFormat") => {
                spec.settings.input_key_end = self.take(KEY_END).or(Some("\t".to_owned()));
            }
            _ => {}
        }
        // Streaming gives a mapper the keys of every format but this one.
        if format.is_some_and(|it| it != "TextInputFormat") {
            spec.settings.ignore_input_key = Some(false);
        }
        if self.class(OUTPUT_FORMAT, &["TextOutputFormat", "NullOutputFormat"])?
            == Some("NullOutputFormat")
        {
            spec.settings.parts = Some(Parts::None);
        }
        Ok(())
    }

    fn apply_numbers(&mut self, spec: &mut JobDefinition) -> anyhow::Result<()> {
        if let Some(fields) = self.number(&["num.key.fields.for.partition"])? {
            spec.settings.partition_by = Some(format!("-k1,{fields}"));
        }
        if let Some(maps) = self.number(MAPS)? {
            spec.settings.maps = Some(maps.clamp(1, MAP_TASKS_MAX as u64) as usize);
        }
        if let Some(reducers) = self.number(REDUCES)? {
            spec.reducers = Some(reducers.try_into().unwrap_or(u32::MAX));
        }
        spec.task_timeout = match self.number(TIMEOUT)? {
            None => spec.task_timeout,
            // Hadoop's word for none.
            Some(0) => Duration::from_secs(u32::MAX.into()),
            Some(milliseconds) => Duration::from_millis(milliseconds),
        };
        let least = self.number(SPLIT_MIN)?.unwrap_or(0);
        spec.split_bytes =
            self.number(SPLIT_MAX)?.unwrap_or(spec.split_bytes).max(least).min(SPLIT_BYTES_MAX);
        // People raise it to keep their files whole.
        if least > SPLIT_BYTES_MAX {
            spec.settings.whole_files = true;
        }
        Ok(())
    }
}

fn read_file(path: &Path) -> anyhow::Result<Vec<Assignment>> {
    #[derive(Deserialize)]
    struct Configuration {
        #[serde(default)]
        property: Vec<Assignment>,
    }
    let text =
        std::io::read_to_string(std::io::Read::take(std::fs::File::open(path)?, FILE_BYTES_MAX))?;
    ensure!(text.contains("<configuration"), "it has no <configuration>");
    ensure!(!text.contains(":include"), "it includes another file; give each with -conf");
    let Configuration { mut property } = quick_xml::de::from_str(&text)?;
    property.iter_mut().for_each(|it| it.name = it.name.trim().to_owned());
    Ok(property)
}

/// Whether a job with this setting would be refused, although its result is the same without it.
fn is_idle(spec: &JobDefinition, setting: &Property, value: &str) -> bool {
    match setting.name() {
        name if SCHEDULING.contains(&name) => !setting.allows(value),
        "mapreduce.output.textoutputformat.separator" => !spec.has_commands() && value == "\t",
        "mapreduce.map.output.key.field.separator" => {
            !spec.has_commands() && spec.program != JobProgram::Sort
        }
        _ => false,
    }
}

/// Makes a variable of a property that no field of the job stands for, unless the result depends on it.
fn set_variable(
    spec: &mut JobDefinition,
    name: &str,
    value: &str,
) -> anyhow::Result<Option<String>> {
    let is_among = |beginnings: &[&str]| beginnings.iter().any(|it| name.starts_with(it));
    let variable = variable_name(name);
    let mut warning = None;
    if let Some(fixed) = FIXED.iter().find(|fixed| fixed.names.contains(&name)) {
        if !value.eq_ignore_ascii_case(fixed.value) {
            let Fixed { value: only, changes_result, remedy, .. } = fixed;
            ensure!(!changes_result, "-D {name} is supported only as {only:?}: {remedy}");
            warning = Some(format!("-D {name}={value} has no effect here: {remedy}"));
        }
    } else if is_among(TUNING) {
        warning = Some(format!("-D {name} tunes Hadoop, and has no effect here"));
    } else if is_among(CHANGES_RESULT) || (is_among(HADOOP) && name.ends_with(".class")) {
        bail!(
            "-D {name} is not supported, and the result may depend on it; leave it out, or give \
             --env {variable}=VALUE if only your commands read it"
        );
    } else if is_among(HADOOP) && name.ends_with(".env") {
        warning = Some(format!("-D {name} has no effect here; set each variable with --env"));
    } else if is_among(HADOOP) {
        warning = Some(format!("-D {name} has no effect here, except as the variable {variable}"));
    }
    spec.environment.insert(name.replace('.', "_"), value.to_owned());
    spec.environment.insert(variable, value.to_owned());
    Ok(warning)
}

/// As Hadoop Streaming does it: a shell drops variables with other characters.
fn variable_name(property: &str) -> String {
    property.replace(|character: char| !character.is_ascii_alphanumeric(), "_")
}

#[cfg(test)]
mod tests;
