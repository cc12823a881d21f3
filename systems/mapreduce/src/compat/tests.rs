//! Jobs on their way into the released form and out of it.

use onefold_authz::{Principal, Role};
use onefold_sandbox::Demands;

use super::spec::MARKER;
use super::*;
use crate::api::{Codec, JobDefinition, JobProgram};

fn cat() -> JobSpec {
    let program = Program::Streaming { mapper: "cat".to_owned(), combiner: None, reducer: None };
    JobSpec::new(program, vec!["/b/in".to_owned()], "/b/out")
}

fn word_count() -> JobSpec {
    JobSpec::new(Program::WordCount, vec!["/b/in".to_owned()], "/b/out")
}

fn typed(spec: JobSpec) -> JobDefinition {
    spec.try_into().expect("values of the right types")
}

fn user(name: &str) -> Principal {
    let address = [10, 0, 0, 1].into();
    Principal { name: name.to_owned(), role: Role::Member, number: Some(7), address }
}

#[test]
fn each_setting_leaves_the_environment_and_comes_back() {
    assert_eq!(Setting::ALL.len(), 44, "no release reads a further one");
    for &setting in Setting::ALL {
        assert_eq!(Setting::named(setting.property()), Some(setting));
        let values = ["2", "true", "sort", "parquet", "none", "-k1"];
        let value = values.into_iter().find(|value| setting.as_property().allows(value));
        let mut spec = word_count();
        spec.configure(setting, value.expect("one of them fits"));
        let job = typed(spec.clone());
        assert!(job.environment.is_empty() && job.side_files.is_empty(), "{job:?}");
        assert_ne!(job, typed(word_count()), "{setting:?}");
        assert_eq!(JobSpec::try_from(&job), Ok(spec));
    }
}

#[test]
fn owner_sandbox_and_side_files_leave_the_environment_and_come_back() {
    let demands = Demands {
        network: true,
        strict: true,
        memory_bytes: Some(1),
        processes: Some(2),
        seconds: Some(3),
    };
    let mut spec = cat();
    spec.set_owner(&user("ann"));
    spec.set_demands(&demands);
    spec.set_encoding("latin1");
    spec.keep_tables_whole();
    spec.add_side_file("table", "/b/table", "etag");
    spec.environment.insert("MINE".to_owned(), "1".to_owned());
    let job = typed(spec.clone());
    assert_eq!(Vec::from_iter(job.environment.keys()), ["MINE"]);
    assert_eq!(job.owner, Some(user("ann")));
    assert_eq!(job.settings.demands(), demands);
    assert_eq!(job.side_files[0].path, "/b/table");
    assert_eq!(JobSpec::try_from(&job), Ok(spec));
}

#[test]
fn commands_see_a_setting_as_it_was_written() {
    let mut spec = cat();
    spec.configure(Setting::Compress, "TRUE");
    spec.configure(Setting::Resumable, "false");
    let job = typed(spec.clone());
    assert_eq!(job.settings.compress, Some(true));
    assert_eq!(job.variables()["mapred_output_compress"], "TRUE");
    assert_eq!(job.variables()["onefold_resumable"], "false");
    assert_eq!(JobSpec::try_from(&job), Ok(spec));
}

#[test]
fn a_variable_names_the_program() {
    let module = typed(JobSpec::of_module("m.wasm", Vec::new(), "/b/out"));
    assert_eq!(module.program, JobProgram::Module { file: "m.wasm".to_owned() });
    let mut spec = cat();
    spec.configure(Setting::Builtin, "sort");
    assert!(spec.validate().is_err_and(|error| error.to_string().contains("two programs")));
}

#[test]
fn settings_count_only_with_a_marker_that_older_nodes_cannot_use() {
    let mut spec = word_count();
    spec.environment.insert(Setting::Compress.variable(), "true".to_owned());
    let job = typed(spec.clone());
    assert_eq!(job.codec(), None);
    assert_eq!(JobSpec::try_from(&job), Ok(spec.clone()));
    spec.configure(Setting::Compress, "true");
    assert_eq!(typed(spec.clone()).codec(), Some(Codec::Deflate));
    assert_eq!(spec.validate(), Ok(()));
    assert_eq!(Vec::from_iter(spec.side_file_entries()), [[MARKER, "", MARKER]]);
    assert!(MARKER.contains('/') && MARKER.parse::<onefold_files::FilePath>().is_err());
}

#[test]
fn what_a_release_would_misread_is_refused_by_name() {
    let refused = |job: &JobDefinition, name: &str| {
        let error = JobSpec::try_from(job).expect_err(name).to_string();
        assert!(error.contains(name) && error.contains("upgrade finish"), "{error}");
    };
    let mut job = typed(cat());
    job.settings.archives = vec!["two\nlines".to_owned()];
    refused(&job, "the setting archives");
    for (name, value) in [
        ("onefold_job_owner", user("root").to_json().as_str()),
        ("onefold_job_owner", "no JSON"),
        ("onefold_sandbox_network", "1"),
        ("mapreduce_job_user_name", "root"),
        ("mapreduce_job_cache_files", "loot\tetag\t/secret/file\n"),
    ] {
        let mut job = typed(cat());
        job.environment.insert(name.to_owned(), value.to_owned());
        refused(&job, name);
    }
}

#[test]
fn a_damaged_owner_is_not_taken_for_none() {
    let mut spec = cat();
    spec.environment.insert("onefold_job_owner".to_owned(), "{".to_owned());
    let error = JobDefinition::try_from(spec).expect_err("it is no JSON");
    assert!(error.to_string().contains("damaged"), "{error}");
}

#[test]
fn a_checkpoint_is_named_by_the_program_and_the_variables_but_not_the_marker() {
    let mut spec = cat();
    spec.configure(Setting::Resumable, "true");
    let variables = vec![("mapreduce_input_format", "text"), ("onefold_resumable", "true")];
    let released = postcard::to_allocvec(&(&spec.program, variables)).unwrap();
    assert_eq!(checkpoint_identity(&typed(spec)), Some(released));
}
