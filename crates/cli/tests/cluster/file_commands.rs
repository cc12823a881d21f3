//! `onefold fs` as users of `cp`, `aws s3` and `hdfs dfs` expect it.

use onefold_hypervisor::simulated;
use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::os::unix::net::UnixListener;
use std::path::Path;

use crate::local_cluster::{LocalCluster, onefold};

/// The cluster, and a local folder where commands are run.
struct Workspace {
    cluster: LocalCluster,
    folder: tempfile::TempDir,
}

impl Workspace {
    /// Runs `onefold fs` in the folder, which must succeed.
    fn fs(&self, arguments: &[&str]) -> String {
        let (printed, error, code) = self.run(arguments);
        assert_eq!(code, Some(0), "{arguments:?}: {error}");
        printed
    }

    fn refused(&self, arguments: &[&str], why: &str) {
        self.fails_with(1, arguments, why);
    }

    fn misused(&self, arguments: &[&str], why: &str) {
        self.fails_with(2, arguments, why);
    }

    /// What went wrong must be said in one line.
    fn fails_with(&self, expected_code: i32, arguments: &[&str], why: &str) {
        let (_, error, code) = self.run(arguments);
        assert_eq!(code, Some(expected_code), "{arguments:?}");
        assert!(
            error.lines().last().is_some_and(|line| line.contains(why)),
            "{arguments:?}: {error}"
        );
    }

    fn run(&self, arguments: &[&str]) -> (String, String, Option<i32>) {
        let output = onefold()
            .args(["--endpoint", &self.cluster.endpoints(), "fs"])
            .args(arguments)
            .current_dir(self.folder.path())
            .output()
            .expect("the program starts");
        let text = |bytes| String::from_utf8(bytes).expect("text");
        (text(output.stdout), text(output.stderr), output.status.code())
    }

    fn path(&self, name: &str) -> std::path::PathBuf {
        self.folder.path().join(name)
    }

    fn write(&self, name: &str, content: &str) {
        let path = self.path(name);
        fs::create_dir_all(path.parent().expect("it is in the folder")).expect("writable");
        fs::write(path, content).expect("writable");
    }

    /// All keys below a path, without the path.
    fn keys(&self, below: &str) -> Vec<String> {
        let rows = self.fs(&["ls", "-r", below, "--output", "json"]);
        let rows: Vec<serde_json::Value> = serde_json::from_str(&rows).expect("JSON");
        let path = |row: &serde_json::Value| row["path"].as_str().map(str::to_owned);
        let paths = rows.iter().filter_map(path);
        paths.map(|path| path.replacen(below, "", 1)).collect()
    }
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).expect("readable")
}

#[simulated]
#[test]
#[ignore = "slow"]
fn file_commands_do_what_their_users_expect() {
    let (folder, data) = (tempfile::tempdir(), tempfile::tempdir());
    let (folder, data) = (folder.expect("a folder"), data.expect("a folder"));
    let workspace = Workspace { cluster: LocalCluster::start(data.path(), 1), folder };
    things_go_where_cp_puts_them(&workspace);
    what_was_written_over_comes_back(&workspace);
    patterns_mean_what_matches(&workspace);
    tails_are_lines(&workspace);
    folders_are_stored_whole_or_named(&workspace);
    folders_are_kept_alike(&workspace);
}

fn things_go_where_cp_puts_them(workspace: &Workspace) {
    workspace.fs(&["mkdir", "/box"]);
    workspace.write("a", "a");
    workspace.write("b", "b");
    workspace.fs(&["put", "a", "b", "/box/in/"]);
    workspace.fs(&["put", "a", "/box/in/deep/a"]);
    workspace.fs(&["put", "b", "/box/in/deep"]);
    workspace.fs(&["cp", "-f", "/box/in/a", "/box/in/b", "/box/in/deep"]);
    workspace.fs(&["mv", "/box/in/a", "/box/in/deep"]);
    workspace.fs(&["cp", "-R", "/box/in", "/box/copy"]);
    workspace.fs(&["cp", "-r", "/box/in/deep", "/box/copy"]);
    workspace.fs(&["mv", "/box/in", "/box/copy"]);
    let expected = ["b", "deep/a", "deep/b", "in/b", "in/deep/a", "in/deep/b"];
    assert_eq!(workspace.keys("/box/copy/"), expected);

    workspace.refused(&["cp", "/box/copy", "/box/new"], "-r");
    workspace.refused(&["put", "a", "/box/copy/b/under"], "is a file");
    workspace.refused(&["put", "a", "b", "/box/none"], "end the target in /");
    workspace.refused(&["put", ".", "/box/here"], "-r");
    workspace.refused(&["put", "missing", "/box/x"], "missing");
    workspace.refused(&["mv", "/box/copy/**/a", "/box/all/"], "would both become /box/all/a");
    workspace.refused(&["mkdir", "/box/copy/b"], "is a file");
    workspace.refused(&["get", "/box/copy", "x"], "-r");
    workspace.refused(&["get", "/box/copy/b", "/box/copy/deep/b", "x"], "end it in /");
    workspace.refused(&["mv", "/box/none", "/box/copy/b"], "no file or folder /box/none");

    workspace.fs(&["get", "/box/copy/b", "new/"]);
    workspace.fs(&["get", "/box/copy/deep/a", "/box/copy/deep/b", "new"]);
    assert_eq!([read(&workspace.path("new/a")), read(&workspace.path("new/b"))], ["a", "b"]);
    workspace.fs(&["cp", "new/a", "s3://box/up/"]);
    workspace.fs(&["cp", "s3://box/up/a", "./fetched"]);
    assert_eq!(read(&workspace.path("fetched")), "a");
    workspace.misused(&["cp", "new/a", "new/b"], "/BUCKET");
    workspace.fs(&["get", "-r", "/box/copy", "tree"]);
    assert_eq!(read(&workspace.path("tree/in/deep/a")), "a");
}

fn what_was_written_over_comes_back(workspace: &Workspace) {
    workspace.fs(&["put", "a", "/box/report"]);
    workspace.fs(&["put", "b", "/box/report"]);
    workspace.fs(&["undelete", "/box/report"]);
    assert_eq!(workspace.fs(&["cat", "/box/report"]), "a");
    workspace.fs(&["undelete", "/box/report"]);
    assert_eq!(workspace.fs(&["cat", "/box/report"]), "b", "it was replaced in turn");
    workspace.fs(&["cp", "/box/copy/deep/a", "/box/report"]);
    workspace.fs(&["undelete", "/box/report", "--to", "before"]);
    assert_eq!(workspace.fs(&["cat", "/box/report", "/box/before"]), "ab");
    workspace.fs(&["rm", "/box/before"]);
    workspace.misused(&["undelete", "/box/before", "--to", "/other/before"], "in /box");
    workspace.fs(&["undelete", "/box/before", "--to", "/box/after/"]);
    assert_eq!(workspace.fs(&["cat", "/box/after/before"]), "b");
}

fn patterns_mean_what_matches(workspace: &Workspace) {
    for key in ["part-0", "part-1", "part-[x]", "part-x", "sub/part-2"] {
        workspace.write(key, &format!("{key}\n"));
        workspace.fs(&["put", key, &format!("/box/out/{key}")]);
    }
    assert_eq!(workspace.fs(&["cat", "/box/out/part-[0-9]", "/box/*/sub/*"]).lines().count(), 3);
    assert_eq!(
        workspace.fs(&["cat", "/box/out/part-[x]"]),
        "part-[x]\n",
        "a file has this very name"
    );
    workspace.refused(&["cat", "/box/out/none*"], "nothing matches");
    workspace.fs(&["get", "/box/out/{part-0,sub/part-2}", "parts/"]);
    assert_eq!(read(&workspace.path("parts/part-2")), "sub/part-2\n");
    workspace.refused(&["rm", "/box/out/*"], "-r");
    workspace.refused(&["rm", "-r", "/b*"], "bucket");
    workspace.refused(&["rm", "--for-good", "/box/out/part-?"], "pattern");
    assert_eq!(workspace.keys("/box/out/").len(), 5, "nothing was removed");
    workspace.fs(&["rm", "/box/out/part-[x]"]);
    workspace.fs(&["rm", "/box/out/part-?"]);
    assert_eq!(workspace.keys("/box/out/"), ["sub/part-2"]);
    workspace.fs(&["rm", "-f", "/box/out/part-?"]);
}

fn tails_are_lines(workspace: &Workspace) {
    let (_, error, code) = workspace.run(&["tail", "-n", "+2", "/box/log"]);
    assert!(code == Some(2) && error.contains("from the end"), "{error}");
    for (name, numbers) in [("monday", 0..100), ("tuesday", 100..200)] {
        workspace.write(name, &numbers.map(|number| format!("{number}\n")).collect::<String>());
        workspace.fs(&["append", "/box/log", name]);
    }
    assert_eq!(workspace.fs(&["tail", "-n", "3", "/box/log"]), "197\n198\n199\n");
    assert_eq!(workspace.fs(&["tail", "-c", "4", "/box/log"]), "199\n");
    assert_eq!(workspace.fs(&["tail", "--records", "1", "/box/log"]).lines().count(), 100);
    assert_eq!(workspace.fs(&["tail", "/box/log"]).lines().count(), 10);
}

fn folders_are_stored_whole_or_named(workspace: &Workspace) {
    workspace.write("tree2/plain", "1");
    workspace.write("elsewhere/100%\n", "2");
    fs::create_dir(workspace.path("tree2/empty")).expect("writable");
    symlink("../elsewhere", workspace.path("tree2/link")).expect("writable");
    workspace.fs(&["put", "-r", "tree2", "/box/tree"]);
    assert_eq!(workspace.keys("/box/tree/"), ["empty/", "link/100%\n", "plain"]);

    symlink("..", workspace.path("tree2/link/round")).expect("writable");
    symlink("nowhere", workspace.path("tree2/dangling")).expect("writable");
    let _socket = UnixListener::bind(workspace.path("tree2/socket")).expect("a socket");
    let (_, errors, code) = workspace.run(&["put", "-r", "tree2", "/box/tree3"]);
    assert_eq!(code, Some(1));
    for name in ["tree2/socket", "tree2/dangling"] {
        assert!(errors.contains(name), "{name}: {errors}");
    }
    assert!(workspace.keys("/box/tree3/").contains(&"plain".to_owned()), "the others are stored");
}

fn folders_are_kept_alike(workspace: &Workspace) {
    let sync = |arguments: &[&str]| -> serde_json::Value {
        let printed = workspace.fs(&[&["sync"][..], arguments, &["--output", "json"]].concat());
        serde_json::from_str(&printed).expect("JSON")
    };
    let counts = |done: &serde_json::Value| {
        ["copied", "removed", "unchanged"].map(|name| done[name].as_u64().expect("a number"))
    };
    for name in ["s/a", "s/b", "s/deep/c", "s/x.tmp"] {
        workspace.write(name, name);
    }
    let up = ["s", "/box/s", "--exclude", "*.tmp"];
    assert_eq!(counts(&sync(&up)), [3, 0, 0]);
    assert_eq!(counts(&sync(&up)), [0, 0, 3]);
    workspace.write("s/a", "S/A");
    workspace.write("s/b", "s/b");
    fs::remove_file(workspace.path("s/deep/c")).expect("it is there");
    let planned = sync(&[&up[..], &["--delete", "--dry-run"]].concat());
    let planned = planned.as_array().expect("steps").iter().map(|step| &step["path"]);
    assert_eq!(planned.collect::<Vec<_>>(), ["/box/s/a", "/box/s/deep/c"]);
    assert_eq!(counts(&sync(&[&up[..], &["--delete"]].concat())), [1, 1, 1]);
    workspace.fs(&["undelete", "/box/s/deep/c"]);

    assert_eq!(counts(&sync(&["/box/s", "/box/s2"])), [3, 0, 0]);
    assert_eq!(counts(&sync(&["s3://box/s", "/box/s2"])), [0, 0, 3]);
    assert_eq!(counts(&sync(&["/box/s", "down"])), [3, 0, 0]);
    assert_eq!(counts(&sync(&["/box/s", "down"])), [0, 0, 3]);
    workspace.fs(&["rm", "-r", "/box/s/deep"]);
    sync(&["/box/s", "down", "--delete"]);
    assert_eq!(read(&workspace.path("down/a")), "S/A");
    assert!(!workspace.path("down/deep").exists());

    // A write in place changes neither the size nor the time in the metadata.
    workspace.write("patch", "x");
    workspace.fs(&["write", "--offset", "1", "/box/s/a", "patch"]);
    assert_eq!(counts(&sync(&["/box/s", "down"])), [1, 0, 1]);
    assert_eq!(read(&workspace.path("down/a")), "SxA");
    assert_eq!(counts(&sync(&["/box/s", "down"])), [0, 0, 2]);
    assert_eq!(counts(&sync(&["/box/s", "down", "--checksum"])), [0, 0, 2]);
    let fetched =
        fs::metadata(workspace.path("down/a")).and_then(|it| it.modified()).expect("a time");
    workspace.write("down/a", "SyA");
    let file = fs::File::options().write(true).open(workspace.path("down/a"));
    file.and_then(|file| file.set_modified(fetched)).expect("writable");
    assert_eq!(counts(&sync(&["/box/s", "down", "--checksum"])), [1, 0, 1]);
    assert_eq!(counts(&sync(&up)), [1, 0, 1]);
    assert_eq!(workspace.fs(&["cat", "/box/s/a"]), "S/A");

    // More names than one batch has, with a private folder and a surplus one across its end.
    for number in 0..5100 {
        workspace.write(&format!("many/private/{number:04}"), "");
    }
    let private = fs::Permissions::from_mode(0o700);
    fs::set_permissions(workspace.path("many/private"), private).expect("it is there");
    let last = ["many", "/box/many", "--exclude", "*", "--include", "*/5099"];
    assert_eq!(counts(&sync(&last)), [1, 0, 0]);
    sync(&["/box/many", "few"]);
    assert_eq!(
        fs::metadata(workspace.path("few/private")).expect("a folder").permissions().mode() & 0o777,
        0o700
    );
    assert_eq!(counts(&sync(&["/box/many", "many", "--delete"])), [0, 5099, 1]);

    workspace.refused(&["sync", "none", "/box/s", "--delete"], "none");
    workspace.refused(&["sync", "/box/none", "down", "--delete"], "no folder");
}
