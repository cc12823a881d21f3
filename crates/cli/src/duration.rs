//! Durations on the command line, such as `90s`, `1h30m` or `7d`.

use std::any::TypeId;
use std::time::Duration;

use anyhow::{Context, bail};
use clap::{ArgMatches, Command};

const DAY: Duration = Duration::from_hours(24);

/// Reads a duration. A number alone is hours, as it is in every release; [`warnings`] tells the user so.
pub fn parse(text: &str) -> anyhow::Result<Duration> {
    if let Some(hours) = bare_number(text) {
        return Ok(Duration::from_hours(hours.into()));
    }
    let mut sum = Duration::ZERO;
    let mut rest = text;
    while !rest.is_empty() {
        let digits = rest.find(|c: char| !c.is_ascii_digit()).unwrap_or(rest.len());
        let (number, tail) = rest.split_at(digits);
        let letters = tail.find(|c: char| c.is_ascii_digit()).unwrap_or(tail.len());
        let (unit, tail) = tail.split_at(letters);
        let unit = match unit {
            "d" => DAY,
            "h" => Duration::from_hours(1),
            "m" => Duration::from_mins(1),
            "s" => Duration::from_secs(1),
            "ms" => Duration::from_millis(1),
            _ => bail!("{text:?} is no time; write it like 30m, 1h30m or 7d"),
        };
        let number: u32 = number.parse().with_context(|| format!("{text:?} is no time"))?;
        let part = unit.checked_mul(number).and_then(|part| sum.checked_add(part));
        sum = part.with_context(|| format!("{text:?} is too long"))?;
        rest = tail;
    }
    Ok(sum)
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
