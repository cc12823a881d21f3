//! Hadoop's command line, for a user who has one bucket and no other right.

use super::Site;
use super::owners::{add_user, one_node};

const AS_ANN: &str = "export ONEFOLD_LOGIN=$PWD/ann PATH=$PWD/bin:$PATH; unset HADOOP_USER_NAME;";

fn site() -> Site {
    let site = one_node("--tls");
    add_user(&site, "ann", "member");
    site.must(
        "onefold fs mkdir /user /closed; echo secret | onefold fs put - /closed/a
         onefold user grant ann write:bucket/user; mkdir bin; ln -s $(command -v onefold) bin/hadoop",
    );
    site
}

fn has_sandbox(site: &Site) -> bool {
    let has = !site.must("unshare -Urmpnf --mount-proc echo possible || true").is_empty();
    onefold_untested::require(has, "the right to create user namespaces")
}

#[test]
fn scripts_for_hadoop_run_with_the_rights_of_their_user() {
    let site = site();
    let must = |commands: &str| site.must(&format!("{AS_ANN} {commands}"));
    let refuses = |commands: &str, words| site.refuses(&format!("{AS_ANN} {commands}"), words);
    let said = must(
        "mkdir texts; echo b >texts/1; echo a | gzip >texts/2.gz
         hadoop fs -mkdir -p in; hadoop fs -put texts in; hadoop fs -ls -R -C
         hadoop fs -ls hdfs://nn:8020/user/ann//in | tr -s ' ' | cut -d' ' -f1-3,8
         hadoop fs -text 'in/*/*'; onefold fs cat s3a://user/ann/in//texts/1
         hadoop fs -cp in/texts copy; hadoop fs -get copy; diff -r texts copy
         hadoop fs -rm -r -f copy none; hadoop fs -test -e copy || echo $?",
    );
    let expected = "in\nin/texts\nin/texts/1\nin/texts/2.gz\nFound 1 items\n\
                    drwxr-xr-x - ann hdfs://nn:8020/user/ann/in/texts\nb\na\nb\nDeleted copy\n1\n";
    assert_eq!(said, expected);
    refuses("hadoop fs -put texts/1 in/texts", "put: `in/texts/1': File exists");
    refuses("hadoop fs -ls none", "ls: `none': No such file or directory");
    refuses("hadoop jar s.jar -input in -output o -outputformat my.Format", "my.Format");
    refuses("hadoop jar s.jar -input in -output o -archives /closed/a", "/closed/a");
    if !has_sandbox(&site) {
        return;
    }
    let said = must(
        r"mkdir -p env/lib/python3/site-packages; echo 'print(7)' >env/lib/python3/site-packages/seven.py
          printf '#!/bin/sh\ncat - folder/1 packed/texts/1; python3 -m seven; hadoop fs -text in/texts/2.gz' >map
          tar czf t.tgz texts
          hadoop jar s.jar -files texts#folder -archives t.tgz#packed --python-env env -file $PWD/map \
              -input in/texts/1,'in/t*/2*' -output out -mapper $PWD/map -reducer 'uniq -c' 2>log
          grep -q 'Output directory: hdfs:///user/ann/out' log
          onefold mr status job-000001 | grep 'archives_unpacked = 3' >&2
          hadoop fs -cat out/part-00000 | xargs",
    );
    assert_eq!(said, "2 7 3 a 5 b\n");
    refuses(
        "hadoop jar s.jar -Dmapred.map.max.attempts=1 -input in -output o -mapper 'hadoop fs -cat /closed/a'",
        "ann may not",
    );
}

#[test]
#[ignore = "slow: a dozen jobs of mrjob, from `.ci/tools long`"]
fn the_examples_of_mrjob_give_what_its_local_runner_gives() {
    let root = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
    let site = site();
    let is_installed = std::path::Path::new(root).join("target/mrjob/mrjob").exists();
    if !onefold_untested::require(is_installed, "mrjob") || !has_sandbox(&site) {
        return;
    }
    site.must(&format!(
        r#"{AS_ANN} export PYTHONPATH={root}/target/mrjob; examples=$PYTHONPATH/mrjob/examples
           run() {{ /usr/bin/python3 $examples/mr_$1.py --no-conf "${{@:2}}" | tidy | sort; }}
           tidy() {{ sed 's/\t$//'; }}
           same() {{
               run "$@" -r local >theirs; [ -s theirs ]
               run "$@" -r hadoop --hadoop-bin hadoop --hadoop-streaming-jar s.jar >ours; diff theirs ours
           }}
           cp {root}/LICENSE text
           for job in wc word_freq_count most_used_word next_word_stats count_lines_right words_containing_u_freq_count; do
               same $job text
           done
           same grep -e the text
           # Sums of fractions depend on the order of values.
           tidy() {{ jq -cS 'walk(if type == "number" then . * 1000 | round else . end)'; }}
           same text_classifier $(ls $examples/docs-to-classify/*.txt | sed 6q)"#
    ));
}

#[test]
fn a_user_writes_replaces_and_reads_parquet_in_folders() {
    let said = site().must(&format!(
        "{AS_ANN} echo a b a | onefold fs put - /user/in
         for by in word count; do
             onefold mr run wordcount /user/in /user/table --overwrite --output-format parquet \
                 --output-columns word,count:int --partition-by $by >&2
         done
         onefold mr run sort /user/table /user/rows --input-format parquet >&2
         hadoop fs -cat '/user/rows/part-*'"
    ));
    assert_eq!(said, "{\"word\":\"a\",\"count\":\"2\"}\n{\"word\":\"b\",\"count\":\"1\"}\n");
}

#[test]
fn a_user_loads_a_table_with_python_in_a_strict_sandbox() {
    let site = site();
    if onefold_untested::program("/usr/bin/python3").is_none() || !has_sandbox(&site) {
        return;
    }
    let said = site.must(&format!(
        "{AS_ANN} echo a b | onefold fs put - /user/in
         mkdir packages; echo 'def pairs(line): yield tuple(line.split())' >packages/mine.py
         echo 'import mine; from onefold_job import Step; steps = [Step(mine.pairs), Step(reduce=zip)]' >job.py
         onefold mr run job.py /user/in /user/table --python-env packages --partition-by day --append >&2
         onefold fs ls /user/ | absent _temporary
         onefold fs cat '/user/table/day=a/part-*'"
    ));
    assert_eq!(said, "b\n");
}

#[test]
fn a_user_with_one_folder_runs_steps_there_and_nowhere_else() {
    let site = site();
    if onefold_untested::program("/usr/bin/python3").is_none() || !has_sandbox(&site) {
        return;
    }
    add_user(&site, "bob", "member");
    site.must(
        r#"echo '{"Statement":[{"Effect":"Allow","Action":"s3:*Object","Resource":"arn:aws:s3:::user/bob/*"},
             {"Effect":"Deny","Action":"s3:PutObject","Resource":"arn:aws:s3:::user/bob/kept/*"}]}' >policy
           onefold user policy bob policy; echo a b | onefold fs put - /user/bob/in; seq 200000 >large
           echo 'from onefold_job import Step
steps = [Step(lambda line: [tuple(line.split())]), Step(lambda pair: [(pair[0], len(open("large").readlines()))])]' >job.py"#,
    );
    let load =
        "onefold --login bob mr run job.py --file large --partition-by day --append /user/bob/in";
    site.must(&format!("{load} /user/bob/table"));
    site.refuses(&format!("{load} /user/bob/kept"), "s3:PutObject on arn:aws:s3:::user/bob/kept");
    let said = site.must(
        "onefold fs ls /user/bob/ | absent _temporary; onefold mr list | absent job-000003
         onefold fs cat '/user/bob/table/day=a/part-*'",
    );
    assert_eq!(said, "200000\n");
}
