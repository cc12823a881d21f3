//! Calls of WASI preview 1, as compilers' libraries make them.

use onefold_pair::Event;

use super::{TestHost, engine, start};

/// Runs code for a timer in a module that imports these functions of WASI. At 8 lies a buffer with the ten
/// bytes at 32, and `$note` logs a number of two digits.
fn run(imports: &[(&str, &str)], code: &str) -> (TestHost, Option<String>) {
    let import = |(name, parameters): &(&str, &str)| {
        format!(
            r#"(import "wasi_snapshot_preview1" "{name}" (func ${name} (param {parameters}) (result i32)))"#
        )
    };
    let imports: String = imports.iter().map(import).collect();
    let module = format!(
        r#"(module {imports}
          (import "wasi_snapshot_preview1" "proc_exit" (func $proc_exit (param i32)))
          (import "onefold" "log" (func $log (param i32 i32)))
          (memory (export "memory") 1)
          (data (i32.const 8) "\20\00\00\00\0a\00\00\00") (data (i32.const 32) "one\ntwo\nth")
          (func $note (param $number i32)
            (i32.store8 (i32.const 0) (i32.add (i32.const 48) (i32.div_u (local.get 0) (i32.const 10))))
            (i32.store8 (i32.const 1) (i32.add (i32.const 48) (i32.rem_u (local.get 0) (i32.const 10))))
            (call $log (i32.const 0) (i32.const 2)))
          (func (export "handle") (param i32 i64 i32) {code}))"#
    );
    let (mut program, mut host) = start(&engine(), &module);
    host.time_ms = 1_800_000_000_123;
    let fault = program.handle(Event::Timer(0), &mut host).err().map(|fault| fault.0);
    (host, fault)
}

#[test]
fn output_becomes_lines_of_the_log() {
    let write =
        "(call $note (call $fd_write (i32.const 1) (i32.const 8) (i32.const 1) (i32.const 16)))";
    let (host, fault) = run(
        &[("fd_write", "i32 i32 i32 i32")],
        &format!("{write} {write} (call $note (i32.load (i32.const 16)))"),
    );
    assert_eq!(
        (host.lines, fault),
        (["one", "two", "00", "thone", "two", "00", "10", "th"].map(String::from).to_vec(), None)
    );
}

#[test]
fn there_are_no_files() {
    let (host, _) = run(
        &[
            ("fd_prestat_get", "i32 i32"),
            ("path_open", "i32 i32 i32 i32 i32 i64 i64 i32 i32"),
            ("fd_write", "i32 i32 i32 i32"),
            ("fd_seek", "i32 i64 i32 i32"),
            ("fd_read", "i32 i32 i32 i32"),
            ("fd_close", "i32"),
            ("fd_fdstat_get", "i32 i32"),
        ],
        "(call $note (call $fd_prestat_get (i32.const 3) (i32.const 64)))
         (call $note (call $path_open (i32.const 3) (i32.const 0) (i32.const 32) (i32.const 3)
           (i32.const 0) (i64.const 0) (i64.const 0) (i32.const 0) (i32.const 64)))
         (call $note (call $fd_write (i32.const 4) (i32.const 8) (i32.const 1) (i32.const 16)))
         (call $note (call $fd_close (i32.const 4)))
         (call $note (call $fd_seek (i32.const 1) (i64.const 0) (i32.const 0) (i32.const 64)))
         (i32.store (i32.const 16) (i32.const 5))
         (call $note (call $fd_read (i32.const 0) (i32.const 8) (i32.const 1) (i32.const 16)))
         (call $note (i32.load (i32.const 16)))
         (call $note (call $fd_fdstat_get (i32.const 1) (i32.const 64)))
         (call $note (i32.load8_u (i32.const 64)))",
    );
    // EBADF four times, ESPIPE, the end of standard input, and a terminal.
    assert_eq!(host.lines, ["08", "08", "08", "08", "70", "00", "00", "00", "02"]);
}

#[test]
fn time_stands_still_during_an_event() {
    let (host, fault) = run(
        &[("clock_time_get", "i32 i64 i32"), ("poll_oneoff", "i32 i32 i32 i32"), ("args_sizes_get", "i32 i32")],
        "(call $note (call $clock_time_get (i32.const 1) (i64.const 0) (i32.const 64)))
         (call $note (i32.wrap_i64 (i64.rem_u (i64.div_u (i64.load (i32.const 64)) (i64.const 1000000))
           (i64.const 100))))
         (call $note (call $clock_time_get (i32.const 2) (i64.const 0) (i32.const 64)))
         (i32.store (i32.const 64) (i32.const 5))
         (call $note (call $args_sizes_get (i32.const 64) (i32.const 68)))
         (call $note (i32.load (i32.const 64)))
         ;; A pause of 1 ms, and the wish to write: both are granted at once.
         (i64.store (i32.const 124) (i64.const 1000000))
         (i32.store8 (i32.const 156) (i32.const 2))
         (call $note (call $poll_oneoff (i32.const 100) (i32.const 300) (i32.const 2) (i32.const 64)))
         (call $note (i32.load (i32.const 64)))
         ;; Until five seconds from now.
         (drop (call $clock_time_get (i32.const 0) (i64.const 0) (i32.const 64)))
         (i64.store (i32.const 124) (i64.add (i64.load (i32.const 64)) (i64.const 5000000000)))
         (i32.store8 (i32.const 140) (i32.const 1))
         (drop (call $poll_oneoff (i32.const 100) (i32.const 300) (i32.const 1) (i32.const 64)))",
    );
    assert_eq!(host.lines, ["00", "23", "28", "00", "00", "00", "02"]);
    assert!(fault.is_some_and(|it| it.starts_with("it sleeps for 5000 ms, but time stands still")));
}

#[test]
fn a_program_that_ends_itself_has_failed() {
    let (_, fault) = run(&[], "(call $proc_exit (i32.const 3))");
    assert_eq!(fault.as_deref(), Some("it ended itself with code 3"));
}

#[test]
fn every_call_of_the_specification_is_there() {
    let calls = [
        "args_get",
        "args_sizes_get",
        "clock_res_get",
        "clock_time_get",
        "environ_get",
        "environ_sizes_get",
        "fd_advise",
        "fd_allocate",
        "fd_close",
        "fd_datasync",
        "fd_fdstat_get",
        "fd_fdstat_set_flags",
        "fd_fdstat_set_rights",
        "fd_filestat_get",
        "fd_filestat_set_size",
        "fd_filestat_set_times",
        "fd_pread",
        "fd_prestat_dir_name",
        "fd_prestat_get",
        "fd_pwrite",
        "fd_read",
        "fd_readdir",
        "fd_renumber",
        "fd_seek",
        "fd_sync",
        "fd_tell",
        "fd_write",
        "path_create_directory",
        "path_filestat_get",
        "path_filestat_set_times",
        "path_link",
        "path_open",
        "path_readlink",
        "path_remove_directory",
        "path_rename",
        "path_symlink",
        "path_unlink_file",
        "poll_oneoff",
        "proc_exit",
        "proc_raise",
        "random_get",
        "sched_yield",
        "sock_accept",
        "sock_recv",
        "sock_send",
        "sock_shutdown",
    ];
    let engine = engine();
    for call in calls {
        assert!(engine.knows("wasi_snapshot_preview1", call), "{call}");
    }
}
