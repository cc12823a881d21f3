//! A command line whose commands report their exit codes, and what these codes mean together.

use std::collections::BTreeMap;

use memchr::memmem;
use onefold_mapreduce_core::api::limits::SPEC_BYTES_MAX;

use crate::api::command_line::programs::{is_ambiguous, is_comparison, is_search};
use crate::api::command_line::syntax::{Command, Kind, List, Pipeline, parse};

/// What precedes `START,CODE` and a line feed on standard error.
const REPORT: &str = "onefold:exit:";

/// A user's command line, ready to be run and judged.
pub(crate) struct Script<'a> {
    line: &'a str,
    /// Empty if the line is beyond the parser: the shell's exit code alone counts then.
    list: List<'a>,
}

/// How a run has ended.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Verdict<'a> {
    /// Its output is complete.
    Succeeded,
    /// The shell ended with 0, after it had gone on behind a command that failed, as in `false; true`.
    IgnoredFailure { command: &'a str, code: i32 },
    /// The shell ended well, after a command such as `xargs grep` that found nothing or failed.
    Ambiguous { command: &'a str, code: i32 },
    /// A command failed, which the shell's exit code does not show.
    CommandFailed { command: &'a str, code: i32 },
    /// The shell's own status says how.
    Failed,
}

impl<'a> Script<'a> {
    pub(crate) fn new(line: &'a str) -> Self {
        Self { line, list: parse(line).unwrap_or_default() }
    }

    /// What `/bin/sh -c` is to run: the user's text, with a wrapper around each command. The wrappers
    /// report through a copy of standard error that the commands do not inherit and cannot redirect.
    pub(crate) fn instrumented(&self) -> String {
        let is_unused = |descriptor: &u8| {
            let uses =
                [format!("{descriptor}>"), format!("{descriptor}<"), format!("&{descriptor}")];
            !uses.iter().any(|text| self.line.contains(text))
        };
        let is_needed = !self.list.is_empty() && self.lone_command().is_none();
        let Some(descriptor) = (3..=9).rev().find(is_unused).filter(|_| is_needed) else {
            return self.line.to_owned();
        };
        // Both functions return their second argument, so that `$?` stays what it was.
        let text = format!(
            "exec {descriptor}>&2; \
             _onefold_report() {{ echo {REPORT}$1,$2 >&{descriptor}; return $2; }}; \
             _onefold_at_exit() {{ trap \"_onefold_report $1 \\$?\" EXIT; return $2; }}; "
        );
        let mut writer = Writer { line: self.line, copied: 0, descriptor, text };
        writer.wrap_all(&self.list);
        writer.copy_to(self.line.len());
        writer.text
    }

    /// Judges a run by what was reported and by the shell's exit code, which a signal leaves without.
    pub(crate) fn judge(&self, mut codes: ExitCodes, shell_code: Option<i32>) -> Verdict<'a> {
        if let (Some(command), Some(code)) = (self.lone_command(), shell_code) {
            codes.insert(command.start, code);
        }
        if let Some((command, code)) = codes.failure_within_pipeline(&self.list) {
            return Verdict::CommandFailed { command, code };
        }
        let found_nothing = shell_code == Some(1) && codes.ends_without_match(&self.list);
        match (codes.ignored_failure(&self.list), shell_code) {
            (None, _) if shell_code == Some(0) || found_nothing => {
                match codes.ambiguous_end(&self.list) {
                    Some((command, code)) => Verdict::Ambiguous { command, code },
                    None => Verdict::Succeeded,
                }
            }
            (Some((command, code)), Some(0)) => Verdict::IgnoredFailure { command, code },
            (Some((command, code)), _) if found_nothing => Verdict::CommandFailed { command, code },
            _ => Verdict::Failed,
        }
    }

    /// The only command, if the shell's exit code is that of a simple one.
    fn lone_command(&self) -> Option<&Command<'a>> {
        let [Pipeline { commands, is_tested: false }] = self.list.as_slice() else { return None };
        let [command @ Command { kind: Kind::Simple(_), .. }] = commands.as_slice() else {
            return None;
        };
        Some(command)
    }
}

/// Copies a line and wraps its commands. It adds no line feed, so the shell's messages keep their line
/// numbers.
struct Writer<'a> {
    line: &'a str,
    copied: usize,
    descriptor: u8,
    text: String,
}

impl Writer<'_> {
    fn wrap_all(&mut self, list: &List<'_>) {
        for pipeline in list {
            for command in &pipeline.commands {
                self.wrap(command, pipeline.commands.len() > 1);
            }
        }
    }

    fn wrap(&mut self, command: &Command<'_>, is_piped: bool) {
        let start = command.start;
        // Commands within it need the descriptor for their own reports.
        let close = match command.bodies() {
            [] => format!(" {}>&-", self.descriptor),
            _ => String::new(),
        };
        let replaces_shell =
            matches!(&command.kind, Kind::Simple(words) if words.contains(&"exec"));
        // `&& :` keeps `set -e` from acting on a code that is only passed on. A trap reports even
        // where `set -e` does act, but needs a subshell, in which no variable or folder would last.
        let (before, after) = if is_piped || (is_search(command) && !replaces_shell) {
            (format!("( _onefold_at_exit {start} $? && :; ( "), format!(" ){close} )"))
        } else {
            ("{ { ".to_owned(), format!("; }}{close}; _onefold_report {start} $? && :; }}"))
        };
        self.copy_to(start);
        // The blank keeps two parentheses from being read as arithmetic.
        self.text.push(' ');
        self.text.push_str(&before);
        for body in command.bodies() {
            self.wrap_all(body);
        }
        self.copy_to(start + command.text.len());
        self.text.push_str(&after);
    }

    fn copy_to(&mut self, end: usize) {
        self.text.push_str(&self.line[self.copied..end]);
        self.copied = end;
    }
}

/// The exit codes that the commands of one run have reported, by the commands' offsets.
#[derive(Debug, Default)]
pub(crate) struct ExitCodes(BTreeMap<usize, Exit>);

#[derive(Clone, Copy, Debug)]
struct Exit {
    code: i32,
    /// How many commands had ended before.
    order: usize,
}

/// The text of a command, and its exit code.
type Failure<'a> = (&'a str, i32);

impl ExitCodes {
    /// Bytes of a report, at most.
    pub(crate) const REPORT_BYTES_MAX: usize = 32;

    /// Takes the report at the end of a line of standard error, if there is one, and gives back the rest.
    pub(crate) fn take_report<'l>(&mut self, line: &'l [u8]) -> &'l [u8] {
        let report = memmem::rfind(line, REPORT.as_bytes()).and_then(|at| {
            let numbers = str::from_utf8(&line[at + REPORT.len()..]).ok()?;
            let (start, code) = numbers.strip_suffix('\n')?.split_once(',')?;
            Some((at, start.parse().ok()?, code.parse().ok()?))
        });
        // No command starts further in, so invented reports cannot fill the memory.
        let Some((at, start @ 0..SPEC_BYTES_MAX, code)) = report else {
            return line;
        };
        self.insert(start, code);
        &line[..at]
    }

    fn insert(&mut self, start: usize, code: i32) {
        let order = self.0.len();
        self.0.entry(start).or_insert(Exit { code, order });
    }

    /// The commands of a pipeline whose end matters. A wrapper holds its pipes open until it has
    /// reported. So a command that reports before one to its left has stopped reading by choice, as
    /// `head` does, and it does not matter that the writer then fails of the broken pipe.
    fn relevant<'p, 'a>(
        &self,
        pipeline: &'p Pipeline<'a>,
    ) -> impl Iterator<Item = &'p Command<'a>> {
        let order = |command: &Command<'_>| self.0.get(&command.start).map(|exit| exit.order);
        let commands = pipeline.commands.iter().enumerate();
        commands.filter_map(move |(at, command)| {
            let own = order(command).unwrap_or(usize::MAX);
            let mut readers = pipeline.commands[at + 1..].iter().filter_map(order);
            readers.all(|reader| reader > own).then_some(command)
        })
    }

    /// The first command that failed while the next one of its pipeline was reading from it.
    fn failure_within_pipeline<'a>(&self, list: &List<'a>) -> Option<Failure<'a>> {
        list.iter().find_map(|pipeline| {
            let last = pipeline.commands.last()?.start;
            self.relevant(pipeline).find_map(|command| {
                let mut bodies = command.bodies().iter();
                let inner = bodies.find_map(|body| self.failure_within_pipeline(body));
                inner.or_else(|| self.failure(command).filter(|_| command.start != last))
            })
        })
    }

    /// The first failure that `;` or a line feed passed over.
    fn ignored_failure<'a>(&self, list: &List<'a>) -> Option<Failure<'a>> {
        list.iter().enumerate().find_map(|(at, pipeline)| {
            let mut bodies = self.relevant(pipeline).flat_map(Command::bodies);
            let is_ignored = !pipeline.is_tested && at + 1 < list.len();
            let own = self.failure(pipeline.commands.last()?).filter(|_| is_ignored);
            bodies.find_map(|body| self.ignored_failure(body)).or(own)
        })
    }

    /// The first command that may have failed or found nothing, unless the line itself tests that.
    fn ambiguous_end<'a>(&self, list: &List<'a>) -> Option<Failure<'a>> {
        for pipeline in list {
            let last = pipeline.commands.last()?.start;
            for command in self.relevant(pipeline) {
                let inner = command.bodies().iter().find_map(|body| self.ambiguous_end(body));
                if inner.is_some() {
                    return inner;
                }
                let is_tested = pipeline.is_tested && command.start == last;
                if let Some(exit) = self.0.get(&command.start)
                    && !is_tested
                    && is_ambiguous(command, exit.code)
                {
                    return Some((command.text, exit.code));
                }
            }
        }
        None
    }

    fn failure<'a>(&self, command: &Command<'a>) -> Option<Failure<'a>> {
        let code = self.0.get(&command.start)?.code;
        // A loop ends with 1 when its last round ends with a test that is false.
        let is_end_of_loop = code == 1 && matches!(command.kind, Kind::Repeated);
        (code != 0 && !is_end_of_loop && !self.has_answered(command))
            .then_some((command.text, code))
    }

    /// Whether its exit code can be an answer, such as that files differ. A line that ends with a
    /// comparison fails all the same, by the shell's exit code.
    fn has_answered(&self, command: &Command<'_>) -> bool {
        let Some(exit) = self.0.get(&command.start) else { return false };
        let mut last_commands =
            command.bodies().iter().filter_map(|body| body.last()?.commands.last());
        (exit.code == 1 && (is_search(command) || is_comparison(command)))
            || is_ambiguous(command, exit.code)
            || last_commands.any(|last| self.has_answered(last))
    }

    /// Whether the last command of a list has run, and was a search that found nothing.
    fn ends_without_match(&self, list: &List<'_>) -> bool {
        let last = list.last().and_then(|pipeline| pipeline.commands.last());
        last.is_some_and(|command| self.is_without_match(command))
    }

    fn is_without_match(&self, command: &Command<'_>) -> bool {
        self.0.get(&command.start).is_some_and(|exit| exit.code == 1)
            && (is_search(command)
                || command.bodies().iter().any(|body| self.ends_without_match(body)))
    }
}
