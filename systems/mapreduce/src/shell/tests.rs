//! Command lines, run by the real shells of this machine.

use std::io::{Seek, Write};
use std::process::{Command, Output};

use proptest::prelude::*;

use super::{ExitCodes, Script, Verdict};
use crate::api::command_line::programs::reads_bytes;

/// `/bin/sh`, and what it is on other systems.
fn shells() -> impl Iterator<Item = &'static [&'static str]> {
    let shells: [&[&str]; 3] = [&["/bin/sh"], &["/bin/bash", "--posix"], &["/bin/busybox", "sh"]];
    shells.into_iter().filter(|shell| onefold_untested::program(shell[0]).is_some())
}

fn run(shell: &[&str], text: &str) -> Output {
    let folder = tempfile::tempdir().expect("a folder");
    let mut input = tempfile::tempfile().expect("a file");
    input.write_all(b"ant 1\nbee 2\n").and_then(|()| input.rewind()).expect("written");
    let mut command = Command::new(shell[0]);
    command.args(&shell[1..]).args(["-c", text]).current_dir(&folder).stdin(input);
    command.output().expect("the shell starts")
}

/// Checks the verdict on a line, and that its wrappers change neither its output nor its exit code.
#[track_caller]
fn check(line: &str, expected: &Verdict<'_>) {
    let script = Script::new(line);
    for shell in shells() {
        let (plain, wrapped) = (run(shell, line), run(shell, &script.instrumented()));
        assert_eq!((wrapped.status, &wrapped.stdout), (plain.status, &plain.stdout), "{line}");
        let mut codes = ExitCodes::default();
        for logged in wrapped.stderr.split_inclusive(|&byte| byte == b'\n') {
            codes.take_report(logged);
        }
        assert_eq!(&script.judge(codes, wrapped.status.code()), expected, "{shell:?}: {line}");
    }
}

#[test]
fn a_search_without_a_match_and_a_reader_that_has_enough_are_no_failures() {
    for line in [
        "grep cow",
        "exec grep cow",
        "cat | LC_ALL=C grep -E 'cow|x;y' 2>&1",
        "grep cow | cut -f1 | sort",
        "cd . && env grep cow",
        "set -e; true; grep cow",
        "set -e; grep cow | sort",
        "{ echo title; grep cow; } | sort",
        "(grep cow)",
        "case x in y|z) false;; *) cat | grep cow;; esac",
        "yes | head -n 1",
        "(trap '' PIPE; yes) | cat | head -n 1",
        "while read name count; do [ $count = 1 ] && echo $name; done | sort",
        "{ false || true; } | cat",
        "[ -e missing ] && cat missing; grep cow",
    ] {
        check(line, &Verdict::Succeeded);
    }
}

#[test]
fn an_answer_within_a_pipeline_is_no_failure() {
    for line in [
        "echo cow >old; diff old - | grep '^>'",
        "diff /dev/null - | grep cow",
        "(cd . && cmp /dev/null -) | cat",
        "expr 1 - 1 | cat",
        "echo ant >a; { echo a | xargs grep cow || true; } | sort",
    ] {
        check(line, &Verdict::Succeeded);
    }
    for (line, command, code) in [
        ("cat >a; echo a | xargs grep cow | sort", "xargs grep cow", 123),
        ("cat >a; (echo a | xargs -n 1 -r grep cow) | grep x", "xargs -n 1 -r grep cow", 123),
        ("cat >a; find a -exec grep cow {} + | sort", "find a -exec grep cow {} +", 1),
    ] {
        check(line, &Verdict::Ambiguous { command, code });
    }
    for (line, command, code) in [
        ("diff missing - | cat", "diff missing -", 2),
        ("xargs false grep | cat", "xargs false grep", 123),
        ("{ false && diff /dev/null -; } | cat", "{ false && diff /dev/null -; }", 1),
    ] {
        check(line, &Verdict::CommandFailed { command, code });
    }
    // At the end of a line, a comparison is meant as a check.
    check("cat | diff /dev/null -", &Verdict::Failed);
}

#[test]
fn a_failure_anywhere_in_a_pipeline_is_found() {
    for (line, command, code) in [
        ("false | grep ant", "false", 1),
        ("sh -c 'cat; exit 3' | grep ant", "sh -c 'cat; exit 3'", 3),
        ("cat | false | sort | uniq", "false", 1),
        ("no-such-program 2>/dev/null | sort # why not", "no-such-program 2>/dev/null", 127),
        ("grep -E '(' | sort", "grep -E '('", 2),
        ("sh -c 'kill -9 $$' | cat", "sh -c 'kill -9 $$'", 137),
        ("false | grep ant || true", "false", 1),
        ("cd . && exec false |\n cat; echo done", "exec false", 1),
        ("set -e; false | cat", "false", 1),
        ("{ false | cat; } 2>&1", "false", 1),
        ("{ false && grep ant; } | cat", "{ false && grep ant; }", 1),
        ("if true; then false | cat; else cat; fi", "false", 1),
        ("exec 9>lock; (printf half >&2; exit 4) | cat", "(printf half >&2; exit 4)", 4),
        ("false >parsed; grep ant parsed", "false >parsed", 1),
    ] {
        check(line, &Verdict::CommandFailed { command, code });
    }
}

#[test]
fn exit_code_1_is_a_failure_unless_the_last_search_gave_it() {
    for line in [
        "false && grep ant",
        "grep cow; exit 1",
        "grep cow || exit 1",
        "grep cow && cat",
        "! grep ant",
        "echo 'a | grep b' | false",
        "mygrep() { return 1; }; mygrep",
        "echo 'exit 1' >grep; chmod +x grep; ./grep",
        "grep -E '('",
        "grep cow <<END\nant\nEND",
    ] {
        check(line, &Verdict::Failed);
    }
    check("false; sort", &Verdict::IgnoredFailure { command: "false", code: 1 });
}

#[test]
fn wrappers_leave_the_meaning_of_a_line_alone() {
    for line in [
        "x=1; mkdir d; cd d; set -- a b; shift; echo $x $1 ${PWD##*/}",
        "false || echo $? | cat; false || echo $?",
        "set -e; false && true; echo $? | cat; echo on",
        r#"echo "$(echo ')' | tr ')' "|")" `echo a | cat` $((1 | (2 << 1))) "${x:-a | b}" \| é | cat"#,
        "echo a#b '#' | cat # | false\n\n  echo \\\n c |\n # between\n cat",
        "f() { cat | sort -r; }\nf | cat",
        "for i in 1 2; do echo $i | cat; done; until true; do :; done",
        "echo $(case a in a) echo b;; esac) | cat",
        "if false; then :; elif true; then echo then fi; fi >out; cat <out",
        "sleep 100 & kill $! && echo killed",
        "exec 3<&0; echo x | cat - /dev/fd/3",
        "exec 2>/dev/null; trap 'echo end' EXIT; cat | cat",
        "cat <<END | sort\nb | c\na\nEND",
    ] {
        check(line, &Verdict::Succeeded);
    }
}

#[test]
fn input_is_raw_only_for_a_program_that_reads_it_as_bytes() {
    for line in [
        "zcat",
        "LC_ALL=C /usr/bin/gzip -dc | grep x",
        "(zcat; echo) | cut -f2",
        "md5sum | tr -d '\\n'; echo $mapreduce_map_input_file",
        "openssl dgst -sha256; echo",
        "tar xz -C . && cat *.txt",
        "tar -xzf - && cat *.txt",
        "zcat >plain && sort plain",
        "tar xzf libs.tgz && cd libs && zcat | ./map",
        "zcat | awk -f /dev/fd/3 3<<END\n{ print }\nEND",
    ] {
        assert!(reads_bytes(line), "{line}");
    }
    for line in [
        "grep gzip | md5sum",
        "./zcat.py",
        "tar xzf libs.tgz && awk -f libs/count.awk",
        "tar -C . --file=libs.tar -x; ./map",
        "tar xz <libs.tgz && ./map",
        "unzip -q libs.zip\n./map",
        "gunzip -c names.gz >names && join - names",
        "(zcat libs.tgz | tar x) && ./map",
        "sha256sum -c sums >&2 && ./map",
        "tar --version >&2; ./map",
        "tar xf libs.tar && ./map | gzip",
        "tar xf libs.tar; ./map 3<<END\nEND",
    ] {
        assert!(!reads_bytes(line), "{line}");
    }
}

#[test]
fn deep_nesting_is_run_as_it_is() {
    for opening in ["( ", "$(", "\"${", "f() "] {
        let line = opening.repeat(50_000);
        assert_eq!(Script::new(&line).instrumented(), line);
    }
}

proptest! {
    #[test]
    fn any_text_can_be_parsed(
        line in r#"([ \n|&;()<>{}$`'"\\#!é2a]|if |then |fi|case |in |esac|do |done|for ){0,24}"#
    ) {
        prop_assert!(Script::new(&line).instrumented().len() >= line.len());
        reads_bytes(&line);
    }
}

/// The lines are only parsed and rewritten: no shell runs them.
#[test]
fn fuzz_command_line() {
    let seeds = [
        "cut -f1 | grep -v 'a|b' && sort >&2; echo \"$(cat) ${a:-b}\" # end",
        "A=1 timeout 5 grep x \\\n | (tr a b || cat) | { wc -l; }",
    ];
    onefold_fuzz::Target::new("command-line", seeds).run(|bytes| {
        let line = String::from_utf8_lossy(bytes);
        let script = Script::new(&line);
        script.judge(ExitCodes::default(), Some(1));
        (script.instrumented() != line).then_some(()).ok_or("it is left as it is")
    });
}
