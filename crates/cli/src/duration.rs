//! Durations on the command line, such as `90s`, `1h30m` or `7 days`.

use std::any::TypeId;
use std::fmt::Display;
use std::ops::RangeInclusive;
use std::str::FromStr;
use std::time::Duration;

use anyhow::{anyhow, bail, ensure};
use clap::{ArgMatches, Command};
use humantime::DurationError;

/// Far beyond any use, and small enough to be counted in milliseconds and added to any time.
const DURATION_MAX: Duration = Duration::from_hours(24 * u32::MAX as u64);

/// Reads a duration. A number alone is hours, as it is in every release; [`warnings`] tells the user so.
pub fn parse(text: &str) -> anyhow::Result<Duration> {
    if let Some(hours) = bare_number(text) {
        return Ok(Duration::from_hours(hours.into()));
    }
    // Releases took this for zero, and a variable that is set to nothing gives it.
    if text.is_empty() {
        return Ok(Duration::ZERO);
    }
    let malformed = || anyhow!("{text:?} is not a duration; write it like 30m, 1h30m or 7d");
    // humantime would read `5M` as five months, and `1 30m` as 130 minutes.
    let words: Vec<&str> = text.split_whitespace().collect();
    let splits_number = |pair: &[&str]| {
        !pair[0].ends_with(char::is_alphabetic) && !pair[1].starts_with(char::is_alphabetic)
    };
    if text.contains('M') || words.windows(2).any(splits_number) {
        return Err(malformed());
    }
    let duration = match humantime::parse_duration(&words.concat()) {
        Ok(duration) => duration,
        Err(DurationError::NumberOverflow) => bail!("{text:?} is too long, or too precise"),
        Err(_) => return Err(malformed()),
    };
    ensure!(duration <= DURATION_MAX, "{text:?} is too long");
    Ok(duration)
}

/// Reads the value of a flag that counts seconds: a number of them, or a duration.
pub fn seconds<T: FromStr + TryFrom<u128>>(text: &str) -> anyhow::Result<T> {
    count(text, Duration::from_secs(1), "seconds")
}

/// Reads the value of a flag that counts seconds and has limits.
pub fn seconds_within<T>(
    range: RangeInclusive<T>,
) -> impl Fn(&str) -> anyhow::Result<T> + Clone + Send + Sync + 'static
where
    T: FromStr + TryFrom<u128> + PartialOrd + Display + Clone + Send + Sync + 'static,
{
    move |text| {
        let seconds: T = seconds(text)?;
        ensure!(seconds >= *range.start(), "give at least {}s", range.start());
        ensure!(seconds <= *range.end(), "give at most {}s", range.end());
        Ok(seconds)
    }
}

/// Reads the value of a flag that counts hours: a number of them, or a duration.
pub fn hours(text: &str) -> anyhow::Result<u32> {
    count(text, Duration::from_hours(1), "hours")
}

fn count<T: FromStr + TryFrom<u128>>(text: &str, unit: Duration, units: &str) -> anyhow::Result<T> {
    if let Ok(number) = text.parse() {
        return Ok(number);
    }
    ensure!(
        text.ends_with(char::is_alphabetic),
        "write a whole number of {units}, or a duration like 2h"
    );
    let nanoseconds = parse(text)?.as_nanos();
    ensure!(nanoseconds.is_multiple_of(unit.as_nanos()), "{text} is no whole number of {units}");
    T::try_from(nanoseconds / unit.as_nanos()).map_err(|_| anyhow!("{text:?} is too long"))
}

fn bare_number(text: &str) -> Option<u32> {
    text.parse().ok()
}

/// A sentence for each duration that was given without a unit, whether typed, in a variable or in a file.
pub fn warnings(command: &Command, matches: &ArgMatches) -> Vec<String> {
    let mut sentences = Vec::new();
    let flags = command.get_arguments();
    for flag in flags.filter(|flag| flag.get_value_parser().type_id() == TypeId::of::<Duration>()) {
        let name = flag.get_long().unwrap_or(flag.get_id().as_str());
        let values = matches.get_raw(flag.get_id().as_str()).into_iter().flatten();
        let numbers = values.filter_map(|value| bare_number(value.to_str()?));
        sentences.extend(numbers.filter(|hours| *hours > 0).map(|hours| warning(name, hours)));
    }
    if let Some((name, matches)) = matches.subcommand()
        && let Some(subcommand) = command.find_subcommand(name)
    {
        sentences.extend(warnings(subcommand, matches));
    }
    sentences
}

fn warning(flag: &str, number: u32) -> String {
    let hours = if number == 1 { "hour" } else { "hours" };
    let days = if number >= 48 { format!(", about {} days", number / 24) } else { String::new() };
    format!(
        "--{flag} {number} has no unit and means {number} {hours}{days}; write {number}s for \
         seconds, or {number}h for hours"
    )
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;
    use crate::Cli;

    #[test]
    fn units_add_up_and_a_number_alone_is_hours() {
        for (text, seconds) in [("1", 3600), ("1h30m", 5400), ("45s", 45), ("2d1s", 172_801)] {
            assert_eq!(parse(text).unwrap(), Duration::from_secs(seconds), "{text}");
        }
        for text in ["h", "1x", "-1h", "1h1"] {
            assert!(parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn what_releases_accepted_keeps_its_meaning() {
        for (text, milliseconds) in [
            ("", 0),
            ("0", 0),
            ("0s", 0),
            ("+2", 7_200_000),
            ("007s", 7_000),
            ("1000ms", 1_000),
            ("1s1m", 61_000),
            ("1m1m500ms500ms", 121_000),
            ("4294967295ms", 4_294_967_295),
            ("4294967295h1s", 4_294_967_295 * 3_600_000 + 1_000),
        ] {
            assert_eq!(parse(text).unwrap(), Duration::from_millis(milliseconds), "{text}");
        }
    }

    #[test]
    fn fractions_and_small_units_are_read_as_etcd_reads_them() {
        for (text, microseconds) in [("1.5h", 5_400_000_000), ("0.25s", 250_000), ("300us", 300)] {
            assert_eq!(parse(text).unwrap(), Duration::from_micros(microseconds), "{text}");
        }
    }

    #[test]
    fn what_could_be_misread_or_overflow_is_refused() {
        for text in ["5M", "1 30m", "1.5", "4294967296", "4294967296d", "99999999999999999999s"] {
            assert!(parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn what_is_printed_is_read() {
        for seconds in [0, 90, 300, 10_800, 604_800] {
            let printed = onefold_admin::words::duration(seconds);
            assert_eq!(parse(&printed).unwrap(), Duration::from_secs(seconds), "{printed}");
        }
        assert_eq!(parse("1h 30m").unwrap(), Duration::from_mins(90));
        assert_eq!(parse("1.5 s").unwrap(), Duration::from_millis(1500));
    }

    #[test]
    fn a_flag_that_counts_seconds_or_hours_takes_a_number_of_them_or_a_duration() {
        for (text, expected) in [("90", 90), ("10m", 600), ("1.5h", 5400), ("-1", -1)] {
            assert_eq!(seconds::<i64>(text).unwrap(), expected, "{text}");
        }
        for text in ["", "-1", "1.5", "500ms", "4294967296", "999999d"] {
            assert!(seconds::<u32>(text).is_err(), "{text}");
        }
        assert_eq!([hours("5").unwrap(), hours("2d").unwrap()], [5, 48]);
        assert!(hours("90m").is_err());
        assert!(seconds_within(1..=60_u64)("2m").is_err());
    }

    fn warnings_of(line: &str) -> Vec<String> {
        let mut command = Cli::command();
        let matches = command.try_get_matches_from_mut(line.split(' ')).unwrap();
        warnings(&command, &matches)
    }

    #[test]
    fn a_duration_without_a_unit_is_warned_of() {
        let expected = "--every 3600 has no unit and means 3600 hours, about 150 days; write 3600s \
                        for seconds, or 3600h for hours";
        assert_eq!(warnings_of("onefold backup schedule set /b --every 3600"), [expected]);
        let start = "onefold start --data-dir d --replace-dead-after 120 --job-time-limit 5 \
                     --certificate-lifetime 9";
        assert_eq!(warnings_of(start).len(), 3);
        for line in [
            "onefold backup schedule set /b --every 3600s --keep-last 7",
            "onefold start --data-dir d --replace-dead-after 0 --undelete-hours 5",
        ] {
            assert_eq!(warnings_of(line), [""; 0], "{line}");
        }
    }
}
