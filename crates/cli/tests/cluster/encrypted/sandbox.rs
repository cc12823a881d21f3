//! What the commands of jobs can reach.

use super::Site;

/// `job COMMAND FLAGS` prints what a mapper writes.
const JOB: &str = r#"job() { onefold mr run --mapper "$@" --reducers 0 -i /data/in --output /data/out --overwrite >&2; onefold fs cat /data/out/part-m-00000; };"#;

#[test]
#[ignore = "slow"]
fn commands_see_no_data_no_network_and_no_more_than_their_limits() {
    let mut site = Site::new();
    if site.must("unshare -Urmpnf --mount-proc echo possible || true").is_empty() {
        return onefold_untested::skip("the right to create user namespaces");
    }
    site.must("mkdir -m 755 tools; echo shown >tools/a; chmod 666 tools/a; echo private >private");
    let shell = |commands: &str| format!("{JOB} {commands}");
    let connect = r#"job "bash -c ': </dev/tcp/${PEER1/://}'""#;
    for (mode, private) in [("relaxed", "-e"), ("strict", "! -e")] {
        site.start(1, &format!("--tls --job-sandbox {mode} --job-path tools"));
        site.until(
            "grep 'is ready' n1.log; onefold fs mkdir -p /data; onefold fs put private /data/in",
        );
        site.must(&shell(&format!(
            r#"job "umount -l $PWD/n1; [ ! -e $PWD/n1/tls -a ! -e ../../out -a {private} $PWD/private ] && cat $PWD/tools/a >own && cat own >/dev/stdout" | grep shown
               [ $(job 'ls -d /proc/[0-9]*' | wc -l) -le 3 ]; job 'grep CapEff /proc/self/status' | grep 0000000000000000
               {connect} --network"#
        )));
        site.refuses(&shell(connect), "refused");
    }
    for (command, words) in [
        (r#"job "echo >$PWD/tools/a""#, "Read-only"),
        ("job 'unshare -U true'", "not implemented"),
        ("job 'sleep 50' --time-limit 1s", "time limit of 1 s"),
        ("job 'head -c 300M /dev/zero | tail' --memory 50MiB", "memory"),
        ("job 'for i in $(seq 30); do sleep 5 & done' --processes 10", "mapper"),
        ("job cat --processes 5000", "--job-processes"),
        ("job 'kill -SEGV $$'", "signal 11"),
    ] {
        site.refuses(&shell(command), words);
    }
    // Runs over several files share a sandbox, whose process numbers rise, unless they leave files in it.
    site.must(&shell(
        r#"mkdir many; for i in 1 2 3; do echo $i >many/$i; done; onefold fs put -r many /data/many
           each() { job "$@" -i /data/many/ --maps 1 >/dev/null; onefold fs cat '/data/out/part-*'; }
           each 'set -- /proc/[0-9]*; sleep 50 & echo $$ $#' >runs
           [ $(grep -c ' 2$' runs) = 4 ]; [ $(sort -u runs | wc -l) -gt 1 ]
           for left in left /tmp/left /dev/shm/left; do [ $(each "mkdir $left && cat" | wc -l) = 4 ]; done"#,
    ));
    site.start(1, "--job-sandbox off");
    site.until(&shell("grep 'is ready' n1.log; job cat"));
    site.refuses(&shell("job cat --strict"), "needs a sandbox");
}
