//! The README's commands do what it says, as they stand there.

use std::path::Path;
use std::process::{Command, Output};

use crate::local_cluster::{LocalCluster, onefold};

/// The block of commands with this line.
pub fn block<'a>(page: &'a str, line: &str) -> &'a str {
    let blocks = page.split("```sh\n").skip(1).filter_map(|rest| rest.split("```").next());
    let mut found = blocks.filter(|block| block.contains(line));
    found.next().unwrap_or_else(|| panic!("the page has no block with {line:?}"))
}

/// Runs commands as a reader would who has the program installed and this cluster in `/tmp/onefold`.
pub fn bash(cluster: &LocalCluster, folder: &Path, commands: &str) -> Output {
    let commands =
        commands.replace("/tmp/onefold", cluster.data_dir().to_str().expect("a plain path"));
    shell(folder, &commands).env("ONEFOLD_ENDPOINT", &cluster.nodes[0].peer).output().expect("bash")
}

/// `set -e` ignores the status of `! COMMAND`, which also takes a missing file or program for a "no".
/// Scripts use these instead: `fails COMMAND`, `absent ARGUMENTS_OF_GREP` and `differ FILE FILE`.
/// `absent` tries again after an error, since a running node removes files while grep lists them.
const NEGATIONS: &str = r#"exits() { local code=0; "${@:3}" || code=$?; [ $code -ge $1 -a $code -le $2 ] || { echo "exit code $code: ${*:3}" >&2; exit 1; }; }
    search() { grep "$@" || { [ $? = 2 ] || return 1; grep "$@"; }; }
    fails() { exits 1 125 "$@"; }; absent() { exits 1 1 search "$@"; }; differ() { exits 1 1 cmp "$@"; }"#;

/// A shell that finds the program, and stops at the first command that fails.
pub fn shell(folder: &Path, commands: &str) -> Command {
    let program =
        Path::new(crate::local_cluster::program_path()).parent().expect("it is in a folder");
    let path = format!("{}:{}", program.display(), std::env::var("PATH").expect("there is one"));
    let mut bash = Command::new("bash");
    for (name, value) in onefold().get_envs() {
        match value {
            Some(value) => bash.env(name, value),
            None => bash.env_remove(name),
        };
    }
    let script = format!("{NEGATIONS}\n{commands}");
    bash.args(["-euo", "pipefail", "-c", &script]).current_dir(folder).env("PATH", &path);
    // Programs that a reader builds are where the page says.
    bash.env_remove("CARGO_TARGET_DIR");
    bash
}

/// What commands print that must succeed.
pub fn must(cluster: &LocalCluster, folder: &Path, commands: &str) -> String {
    let output = bash(cluster, folder, commands);
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let (said, wrong) = (text(&output.stdout), text(&output.stderr));
    assert!(output.status.success(), "{commands}\n{said}\n{wrong}");
    said
}

#[test]
fn the_readme_runs_as_it_stands() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let readme = std::fs::read_to_string(root.join("README.md")).expect("it exists");
    let folder = tempfile::tempdir().expect("a temporary folder");
    let cluster = LocalCluster::start(folder.path(), 3);
    let run = |commands: &str| {
        // The ports of this cluster in place of those that a reader has.
        let port = (cluster.base_port() + 50).to_string();
        let commands = commands
            .replace("--port 2500", &format!("--port {port}"))
            .replace("127.0.0.1:2389", &cluster.nodes[1].etcd)
            .replace("127.0.0.1:9010", &cluster.nodes[1].s3);
        must(&cluster, &root, &commands)
    };
    let said = run(block(&readme, "onefold kv put colour blue"));
    assert_eq!(said.matches("blue").count(), 2, "{said}");
    let others = ["/usr/bin/etcdctl", "/usr/bin/aws"].map(onefold_untested::program);
    if others.iter().all(Option::is_some) {
        let said = run(&format!("PATH=$PATH:/usr/bin\n{}", block(&readme, "etcdctl")));
        assert!(said.contains("blue") && said.contains("operating.md"), "{said}");
    }
    cluster.stop();
}

#[test]
fn a_negation_that_does_not_hold_ends_its_script() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let passes = |commands: &str| {
        let script = format!("echo a >a; echo b >b; {commands}; true");
        shell(folder.path(), &script).output().expect("bash").status.success()
    };
    assert!(passes("fails false; absent b a; differ a b"));
    for wrong in ["fails true", "fails no-program", "absent a a", "absent a no-file", "differ a a"]
    {
        assert!(!passes(wrong), "{wrong}");
    }
}
