//! What `onefold version` and `onefold --version` say.

use crate::output::{Format, print_outcome};

const RELEASE: &str = env!("CARGO_PKG_VERSION");

/// The commit that the program was built from, if that is known.
fn commit() -> Option<&'static str> {
    // For builds that have neither `.git` nor an archive's stamp, such as the container's.
    let given = option_env!("ONEFOLD_BUILD_COMMIT").filter(|commit| !commit.is_empty());
    Some(given.unwrap_or(onefold_commit::commit!())).filter(|commit| !commit.is_empty())
}

/// The release's number and the commit, such as `0.3.0 (1a2b3c4d5e)`.
pub fn long() -> String {
    commit().map_or_else(|| RELEASE.to_owned(), |commit| format!("{RELEASE} ({commit})"))
}

/// Runs the verb.
pub fn print(format: Format) -> anyhow::Result<()> {
    let value = serde_json::json!({ "version": RELEASE, "commit": commit() });
    print_outcome(format, &value, &format!("onefold {}", long()))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use clap::CommandFactory;

    #[test]
    fn the_changelog_the_chart_and_the_program_name_one_version() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let read = |path| std::fs::read_to_string(root.join(path)).unwrap();
        let version = env!("CARGO_PKG_VERSION");

        let changelog = read("CHANGELOG.md");
        let newest = changelog.lines().find_map(|line| line.strip_prefix("## ")).unwrap();
        assert_eq!(newest.split(' ').next(), Some(version));
        let chart = read("packaging/helm/onefold/Chart.yaml");
        assert!(chart.lines().any(|line| line == format!("appVersion: {version}")), "{chart}");

        let said = crate::Cli::command().render_version();
        let commit = said.strip_prefix(&format!("onefold {version}")).unwrap().trim();
        if root.join(".git").exists() {
            assert!(commit.starts_with('(') && commit.len() > 7, "{said}");
        }
    }
}
