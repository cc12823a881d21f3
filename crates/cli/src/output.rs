//! Tables, JSON, sizes and progress: how things look to a person and to a script.

use std::convert::Infallible;
use std::io::{IsTerminal, Write};
use std::str::FromStr;
use std::time::{Duration, Instant};

use comfy_table::{ContentArrangement, Table, presets};
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use jiff::Timestamp;
pub use onefold_admin::words::{bytes, counted};
pub use onefold_copy::Unit;
use serde::Serialize;

use crate::terminal::{escaped, is_obeyed};

/// How tables are printed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Format {
    /// For people.
    #[default]
    Table,
    /// For programs.
    Json,
}

/// A value of `--output`: a format, or for jobs the folder to write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// How tables are printed.
    Format(Format),
    /// Where a job writes. A local folder named like a format is written `./json`.
    Path(String),
}

impl FromStr for Output {
    type Err = Infallible;

    fn from_str(text: &str) -> Result<Self, Infallible> {
        Ok(match text {
            "table" => Self::Format(Format::Table),
            "json" => Self::Format(Format::Json),
            path => Self::Path(path.to_owned()),
        })
    }
}

/// Prints rows as a table, or the values behind them as a JSON array.
pub fn print_rows<T: Serialize>(
    format: Format,
    head: &[&str],
    values: &[T],
    row: impl Fn(&T) -> Vec<String>,
) -> anyhow::Result<()> {
    match format {
        Format::Json => print_json(&values),
        Format::Table => print_table(head, &mut values.iter().map(row)),
    }
}

/// Prints one thing with a line for each field that is not empty, or its value as JSON.
pub fn print_fields<T: Serialize>(
    format: Format,
    value: &T,
    fields: &[(&str, String)],
) -> anyhow::Result<()> {
    let fields = || fields.iter().filter(|(_, text)| !text.is_empty());
    let width = fields().map(|(name, _)| name.len()).max().unwrap_or(0);
    let lines = fields().map(|(name, text)| format!("{name:width$}  {}", plain(text.clone())));
    print_outcome(format, value, &Vec::from_iter(lines).join("\n"))
}

/// The cells of a row of a list, each with the name of its column.
pub fn fields_of<'a>(head: &[&'a str], row: Vec<String>) -> Vec<(&'a str, String)> {
    head.iter().copied().zip(row).collect()
}

/// A policy on one line.
pub fn compact_policy(policy: &str) -> String {
    let parsed = serde_json::from_str::<serde_json::Value>(policy);
    parsed.map_or_else(|_| policy.to_owned(), |value| value.to_string())
}

/// A name on one line: with any character that a terminal would obey, newlines too, it is written with escapes.
pub fn plain(name: String) -> String {
    if name.contains(is_obeyed) { name.escape_debug().to_string() } else { name }
}

fn print_table(head: &[&str], rows: &mut dyn Iterator<Item = Vec<String>>) -> anyhow::Result<()> {
    let mut table = Table::new();
    table.load_style(presets::NOTHING);
    table.set_content_arrangement(ContentArrangement::Disabled);
    table.set_header(head.iter().map(|name| name.to_uppercase()));
    table.add_rows(rows.map(|row| row.into_iter().map(plain)));
    let mut out = std::io::stdout().lock();
    for line in table.lines() {
        writeln!(out, "{}", line.trim_end())?;
    }
    Ok(())
}

/// Prints what came of a verb: a value as JSON, or else the text.
pub fn print_outcome<T: Serialize>(format: Format, value: &T, text: &str) -> anyhow::Result<()> {
    match format {
        Format::Json => print_json(value),
        Format::Table => Ok(writeln!(std::io::stdout(), "{}", escaped(text))?),
    }
}

/// Prints one value as JSON.
pub fn print_json<T: Serialize>(value: &T) -> anyhow::Result<()> {
    let json = serde_json::to_string_pretty(value)?;
    Ok(writeln!(std::io::stdout(), "{}", escaped(&json))?)
}

/// Milliseconds since 1970 as a date and time, with its zone.
pub fn time(milliseconds: u64) -> String {
    format!("{} UTC", time_in_utc(milliseconds))
}

/// Milliseconds since 1970 as a date and time, for where the zone is named otherwise, as in a column's head.
pub fn time_in_utc(milliseconds: u64) -> String {
    let time = i64::try_from(milliseconds).ok().and_then(|it| Timestamp::from_millisecond(it).ok());
    time.unwrap_or(Timestamp::MAX).strftime("%Y-%m-%d %H:%M:%S").to_string()
}

/// Pause between two progress lines where there is no terminal.
const PLAIN_INTERVAL: Duration = Duration::from_secs(5);

/// Progress of something that may take more than a second: a bar on a terminal, now and then a
/// plain line elsewhere.
pub struct Progress {
    bar: ProgressBar,
    what: String,
    unit: Unit,
    plain: Option<Instant>,
}

impl Progress {
    /// Starts a progress display on standard error.
    pub fn new(what: &str, unit: Unit, total: u64) -> Self {
        let template = match unit {
            Unit::Bytes => "{msg} [{bar:32}] {bytes}/{total_bytes} {bytes_per_sec}",
            Unit::Items => "{msg} [{bar:32}] {pos}/{len}",
        };
        let style = ProgressStyle::with_template(template)
            .unwrap_or_else(|_| ProgressStyle::default_bar())
            .progress_chars("=> ");
        let terminal = std::io::stderr().is_terminal();
        let target =
            if terminal { ProgressDrawTarget::stderr() } else { ProgressDrawTarget::hidden() };
        let bar = ProgressBar::with_draw_target(Some(total), target).with_style(style);
        bar.set_message(plain(what.to_owned()));
        Self { bar, what: what.to_owned(), unit, plain: (!terminal).then(Instant::now) }
    }

    /// Sets what is done and what there is to do.
    pub fn set(&mut self, done: u64, total: u64) {
        self.bar.set_length(total);
        self.bar.set_position(done);
        self.print_line();
    }

    /// Changes what is being done.
    pub fn rename(&mut self, what: &str) {
        if self.what != what {
            what.clone_into(&mut self.what);
            self.bar.set_message(plain(self.what.clone()));
        }
    }

    /// Removes the bar.
    pub fn finish(self) {
        drop(self);
    }

    fn print_line(&mut self) {
        let Some(last) = &mut self.plain else { return };
        if last.elapsed() < PLAIN_INTERVAL {
            return;
        }
        *last = Instant::now();
        let (done, total) = (self.bar.position(), self.bar.length().unwrap_or(0));
        match self.unit {
            Unit::Bytes => eprintln!("{}: {} of {}", self.what, bytes(done), bytes(total)),
            Unit::Items => eprintln!("{}: {done} of {total}", self.what),
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_gregorian_dates() {
        assert_eq!(time(0), "1970-01-01 00:00:00 UTC");
        assert_eq!(time(951_868_799_000), "2000-02-29 23:59:59 UTC");
        assert_eq!(time(4_107_542_400_000), "2100-03-01 00:00:00 UTC");
    }

    #[test]
    fn sizes_change_unit_at_1024() {
        assert_eq!(bytes(1023), "1023 B");
        assert_eq!(bytes(1536), "1.5 KiB");
        assert_eq!(bytes(5 << 40), "5.0 TiB");
    }
}
