//! What becomes of each kind of property.

use super::*;

fn spec() -> JobDefinition {
    JobDefinition::new(JobProgram::WordCount, Vec::new(), "/b/out")
}

fn set(spec: &mut JobDefinition, property: &str) -> anyhow::Result<Option<String>> {
    let mut properties = Properties::default();
    properties.add(property)?;
    Ok(properties.apply(spec)?.pop())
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
        [spec.settings.partition_by, spec.settings.sort_by]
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
    assert_eq!(old[0].as_deref(), Some("-k1,2"));
    set(&mut spec(), "mapred.partitioner.class=com.example.KeyFieldBasedPartitioner")
        .expect_err("the user's own");
}

#[test]
fn a_value_of_the_wrong_type_is_refused_unless_a_later_one_replaces_it() {
    let error = set(&mut spec(), "mapred.output.compress=yes").expect_err("no flag");
    assert!(error.is::<onefold_mapreduce::MapReduceError>(), "{error}");
    let mut properties = Properties::default();
    properties.add("mapred.output.compress=yes").expect("a property");
    properties.add("mapreduce.output.fileoutputformat.compress=true").expect("a property");
    let mut spec = spec();
    properties.apply(&mut spec).expect("the later one counts");
    assert_eq!(spec.settings.compress, Some(true));
}

#[test]
fn tuning_is_accepted_with_a_warning() {
    for name in ["mapreduce.map.memory.mb", "mapred.job.queue.name", "dfs.replication"] {
        let warning = set(&mut spec(), &format!("{name}=2")).expect(name);
        assert!(warning.is_some_and(|warning| warning.contains(name)), "{name}");
    }
}

#[test]
fn what_leaves_the_result_alone_is_accepted_with_a_warning() {
    for property in [
        "mapreduce.job.acl-view-job=*",
        "mapred.max.map.failures.percent=0",
        "mapreduce.map.skip.maxrecords=1",
        "aggregator.window=5",
        "mapreduce.map.env=A=1",
        "mapreduce.of.a.later.version=1",
        "mapreduce.input.fileinputformat.input.dir.recursive=false",
        "mapreduce.fileoutputcommitter.marksuccessfuljobs=false",
        "mapred.output.committer.class=DirectCommitter",
        "mapreduce.map.maxattempts=1000",
        "mapreduce.output.textoutputformat.separator=\t",
    ] {
        let name = property.split('=').next().expect("a first part");
        let mut spec = spec();
        spec.input = vec!["/b/in".to_owned()];
        let warning = set(&mut spec, property).expect(property);
        assert!(warning.is_some_and(|warning| warning.contains(name)), "{property}");
        assert_eq!(spec.validate(), Ok(()), "{property}");
    }
    let mut spec = spec();
    assert_eq!(set(&mut spec, "mapreduce.map.maxattempts=2").expect("valid"), None);
    assert_eq!(spec.settings.map_attempts, Some(2));
    set(&mut spec, "aggregator.window=5").expect("the user's own");
    assert_eq!(spec.environment["aggregator_window"], "5");
}

#[test]
fn what_would_change_the_result_is_refused_by_name() {
    for property in [
        "nothing",
        "mapreduce.job.reduces=many",
        "stream.map.input=typedbytes",
        "mapreduce.input.fileinputformat.input.dir.nonrecursive.ignore.subdirs=true",
        "stream.recordreader.slowmatch=true",
        "mapreduce.input.pathFilter.class=OnlyLogs",
        "mapreduce.job.output.group.comparator.class=ByUser",
        "mapreduce.input.linerecordreader.line.maxlength=100",
    ] {
        let name = property.split('=').next().expect("a first part");
        let error = set(&mut spec(), property).expect_err(property).to_string();
        assert!(error.contains(name), "{error}");
    }
}

#[test]
fn a_command_of_hadoop_may_name_the_variable_of_a_property() {
    let mut properties = Properties::default();
    properties.add("my.first-lines=3").expect("a property");
    let line =
        crate::mr::words::shell_line("head -n $my_first_lines", &properties.variable_names());
    assert_eq!(line, "head -n $my_first_lines");
}
