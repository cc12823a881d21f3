//! `--exclude` and `--include`, in the order in which they are given, the last one that matches counting.

use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches};
use globset::{Glob, GlobMatcher};

const EXCLUDE: &str = "exclude";
const INCLUDE: &str = "include";

/// Which files take part.
#[derive(Clone, Debug, Default)]
pub(super) struct Filters(Vec<(GlobMatcher, bool)>);

impl Filters {
    /// Whether a file of this name below the folder takes part.
    pub(super) fn matches(&self, name: &str) -> bool {
        let last = self.0.iter().rev().find(|(matcher, _)| matcher.is_match(name));
        last.is_none_or(|(_, is_included)| *is_included)
    }
}

fn pattern(text: &str) -> Result<GlobMatcher, String> {
    Ok(Glob::new(text).map_err(|error| error.kind().to_string())?.compile_matcher())
}

impl Args for Filters {
    fn augment_args(command: Command) -> Command {
        let arg = |name: &'static str, help: &'static str| {
            let arg = Arg::new(name).long(name).value_name("PATTERN").help(help);
            arg.action(ArgAction::Append).value_parser(pattern)
        };
        command
            .arg(arg(EXCLUDE, "Leave out files whose names below the folder match, as in '*.tmp'; * matches / too"))
            .arg(arg(INCLUDE, "Take part in spite of an --exclude before it"))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for Filters {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut all = Vec::new();
        for (name, is_included) in [(EXCLUDE, false), (INCLUDE, true)] {
            let places = matches.indices_of(name).into_iter().flatten();
            let matchers = matches.get_many::<GlobMatcher>(name).into_iter().flatten().cloned();
            all.extend(places.zip(matchers).map(|(place, matcher)| (place, matcher, is_included)));
        }
        all.sort_by_key(|(place, ..)| *place);
        Ok(Self(all.into_iter().map(|(_, matcher, is_included)| (matcher, is_included)).collect()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_match_counts() {
        let filters = |arguments: &[&str]| {
            let command = Filters::augment_args(Command::new("sync"));
            let matches = command.get_matches_from([&["sync"][..], arguments].concat());
            Filters::from_arg_matches(&matches).expect("good patterns")
        };
        let only = filters(&["--exclude", "*", "--include", "*.jpg"]);
        assert!(only.matches("a/b.jpg") && !only.matches("a/b.txt"));
        let but = filters(&["--include", "*", "--exclude", "tmp/*"]);
        assert!(but.matches("a") && !but.matches("tmp/a/b"));
        assert!(filters(&[]).matches("a"));
    }
}
