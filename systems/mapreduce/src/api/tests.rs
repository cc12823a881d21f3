//! The stored forms of a job and of its state. The bytes were written by another encoder, and never change.

use std::collections::BTreeMap;
use std::time::Duration;

use onefold_authz::{Principal, Role};
use onefold_types::tagged::{self, Record};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::*;
use crate::compat::JobStatus;

/// With a setting `later`, which this release does not know.
const JOB: &[u8] = b"\
    \xd9\xd9\xf7\x80\xaednameangprogram\xa1hcommands\xa3fmapperccathcombiner\xf6greducerbwceinpu\
    t\x81e/b/infoutputf/b/outhreducers\x02ioverwrite\xf5ksplit_bytes\x18dltask_timeout\xa2dsecs\
    \x05enanos\x00hsettings\xa2dmaps\x04elater\x01kenvironment\xa1aAa1efiles\x81\xa2dnameafgcont\
    entBhijside_files\x81\xa3dnameasdpathd/b/sdetagaedusercanneowner\xa4dnamecanndrolefmemberfnu\
    mber\x07gaddress\xa1bV4\x84\x0a\x00\x00\x01";

/// Each setting of level 4, none with its default.
const SETTINGS: &[u8] = b"\
    \xd9\xd9\xf7\x80\xb83linput_formatcrawhencodingaxlwhole_tables\xf5ewordsgunicodesmodule_outp\
    ut_bytes\x02dmaps\x02mlines_per_map\x02kwhole_files\xf5precord_delimiteraxlrecord_beginaxjre\
    cord_endaxlrecord_bytes\x02etableejsonlfheaderdnoneidelimiteraxgcolumnsaxminput_key_endaxpig\
    nore_input_key\xf4smap_input_separatoraxpreturn_ends_line\xf5nmap_key_fields\x02tmap_output_\
    separatoraxmkey_separatoraxlpartition_byaxgsort_byaxiaggregate\xf5vreduce_input_separatoraxq\
    reduce_key_fields\x02wreduce_output_separatoraxpoutput_separatoraxmoutput_formatgparquetnout\
    put_columnsaxnoutput_foldersaxhcompress\xf4ecodecaxepartshnonemptypshort_part_names\xf5oexit\
    _code_fails\xf4pskip_bad_records\x02iresumable\xf5lmap_attempts\x02oreduce_attempts\x02omap_\
    speculative\xf4rreduce_speculative\xf4harchives\x81axrpython_environmentaxgnetwork\xf5nstric\
    t_sandbox\xf5lmemory_bytes\x03iprocesses\x03rtime_limit_seconds\x03";

/// With each warning of level 4.
const STATE: &[u8] = b"\
    \xd9\xd9\xf7\x80\xa9gsummary\xa8cjob\x01dnameanephasefFaileddmaps\xa4etotal\x01ddone\x01grun\
    ning\x00hpermille\x19\x03\xe8greduces\xa4etotal\x01ddone\x01grunning\x00hpermille\x19\x03\
    \xe8isubmitted\x04gstarted\x05eended\x06foutputf/b/outkinput_bytes\x07hcounters\xa2dtask\xa1\
    loutput_bytes\x08dmine\xa1fsecret\x01ofailed_attempts\x01hfailures\x81\xa4dtask\xa2dkindcMap\
    eindex\x00gattemptc5.1dnode\x02freasonfsecretgworkers\x03eerrorfsecrethwarnings\xb1fhidden\
    \xa2ecount\x02epaths\xa1e/b/_a\x01jown_output\xa2ecount\x02epaths\xa1e/b/_a\x01gno_file\xa2e\
    count\x02epaths\xa1e/b/_a\x01hrepeated\xa2ecount\x02epaths\xa1e/b/_a\x01hnot_text\xa2ecount\
    \x02epaths\xa1e/b/_a\x01knot_decoded\xa2ecount\x02epaths\xa1e/b/_a\x01lwhole_tables\xa2ecoun\
    t\x02epaths\xa1e/b/_a\x01pignored_failures\x03oambiguous_codes\x03oreduced_nothing\x03oreduc\
    er_dropped\x03nbinary_matches\x03nrefused_counts\x03nbytes_not_utf8\x03oskipped_records\x03l\
    resumed_maps\x03jlarge_keys\xa1ak\x09";

#[derive(Serialize, Deserialize)]
#[serde(transparent)]
struct Settings(JobSettings);

impl Record for Settings {
    const NAME: &'static str = "settings";
}

/// How many fields of a struct differ from their default.
fn fields_set<T: Serialize + Default>(value: &T) -> usize {
    let defaults = serde_json::to_value(T::default()).unwrap();
    let Value::Object(fields) = serde_json::to_value(value).unwrap() else { panic!("no struct") };
    fields.iter().filter(|(name, value)| defaults[name.as_str()] != **value).count()
}

#[test]
fn a_stored_job_is_read() {
    let program = JobProgram::Commands {
        mapper: "cat".to_owned(),
        combiner: None,
        reducer: Some("wc".to_owned()),
    };
    let mut job = JobDefinition {
        name: "n".to_owned(),
        reducers: Some(2),
        overwrite: true,
        split_bytes: 100,
        task_timeout: Duration::from_secs(5),
        settings: JobSettings { maps: Some(4), ..JobSettings::default() },
        environment: BTreeMap::from([("A".to_owned(), "1".to_owned())]),
        files: vec![ShippedFile { name: "f".to_owned(), content: "hi".into() }],
        ..JobDefinition::new(program, vec!["/b/in".to_owned()], "/b/out")
    };
    job.add_side_file("s", "/b/s", "e");
    let address = [10, 0, 0, 1].into();
    job.set_owner(&Principal {
        name: "ann".to_owned(),
        role: Role::Member,
        number: Some(7),
        address,
    });
    assert_eq!(tagged::decode(JOB), Ok(job.clone()));
    assert_eq!(tagged::decode(&tagged::encode(&job)), Ok(job));
}

#[test]
fn programs_keep_their_names() {
    let names =
        r#"["word_count", "sort", "index", {"grep": {"pattern": "a"}}, {"module": {"file": "m"}}]"#;
    let programs = [
        JobProgram::WordCount,
        JobProgram::Sort,
        JobProgram::Index,
        JobProgram::Grep { pattern: "a".to_owned() },
        JobProgram::Module { file: "m".to_owned() },
    ];
    assert_eq!(serde_json::from_str::<Vec<JobProgram>>(names).unwrap(), programs);
}

#[test]
fn settings_keep_their_names() {
    let Settings(settings) = tagged::decode(SETTINGS).unwrap();
    assert_eq!(fields_set(&settings), 51);
    let again: Settings = tagged::decode(&tagged::encode(&Settings(settings.clone()))).unwrap();
    assert_eq!(again.0, settings);
}

#[test]
fn a_stored_state_is_read() {
    let state: JobState = tagged::decode(STATE).unwrap();
    assert_eq!(state.summary.phase, Phase::Failed);
    assert_eq!(state.error.as_deref(), Some("secret"));
    assert_eq!(state.warnings.hidden.paths["/b/_a"], 1);
    assert_eq!(fields_set(&state.warnings), 17);
    assert_eq!(tagged::decode(&tagged::encode(&state)), Ok(state));
}

#[test]
fn each_warning_is_a_counter_of_its_own() {
    let state: JobState = tagged::decode(STATE).unwrap();
    let shown = state.clone().with_warnings_as_counters();
    assert_eq!(shown.counters.get("task", "skipped_records"), 3);
    assert_eq!(shown.counters.get("task", "input_hidden"), 2);
    assert_eq!(shown.counters.get("task.files.input_hidden", "/b/_a"), 1);
    assert_eq!(shown.counters.get("task.large_keys", "k"), 9);
    assert_eq!(serde_json::to_value(&shown).unwrap().get("warnings"), None);
    let released = JobStatus::from(state.clone());
    assert_eq!(serde_json::to_value(&shown).unwrap(), serde_json::to_value(&released).unwrap());
    assert_eq!(JobState::from(released), state);
    assert!(state.warning_messages()[0].ends_with(": /b/_a and 1 more"));
}

#[test]
fn a_redacted_state_has_numbers_but_no_data() {
    let state = tagged::decode::<JobState>(STATE).unwrap().redacted();
    let shown = serde_json::to_string(&state).unwrap();
    for data in ["secret", "/b/_a", "\"k\""] {
        assert!(!shown.contains(data), "{shown}");
    }
    assert_eq!(state.warnings.hidden.count, 2);
    assert_eq!(state.counters.get("task", "output_bytes"), 8);
}

#[test]
fn commands_see_settings_and_the_true_user_but_no_owner() {
    let mut job: JobDefinition = tagged::decode(JOB).unwrap();
    job.settings.map_attempts = Some(2);
    job.settings.strict_sandbox = true;
    job.environment.insert("mapreduce_job_user_name".to_owned(), "root".to_owned());
    let expected = [
        ("A", "1"),
        ("mapred_map_max_attempts", "2"),
        ("mapreduce_job_cache_files", "s\te\t/b/s\n"),
        ("mapreduce_job_user_name", "ann"),
        ("mapreduce_map_maxattempts", "2"),
        ("onefold_maps", "4"),
        ("onefold_sandbox_strict", "1"),
    ];
    let expected = expected.map(|(name, value)| (name.to_owned(), value.to_owned()));
    assert_eq!(job.variables(), BTreeMap::from(expected));
}
