//! Sizes on the command line, such as `64K`, `1Gi` or `1.5 GiB`.

use anyhow::{anyhow, bail, ensure};
use parse_size::{Config, Error};

/// Reads a number of bytes. All units count in 1,024s, also `KB`, as they do in every release.
pub fn parse(text: &str) -> anyhow::Result<u64> {
    let has_unit = text.contains(char::is_alphabetic);
    ensure!(has_unit || !text.contains('.'), "{text} needs a unit, as in {text}GiB");
    match Config::new().with_binary().parse_size(text) {
        Ok(bytes) => Ok(bytes),
        Err(Error::PosOverflow) => bail!("{text} is too large"),
        Err(_) => Err(anyhow!("{text:?} is not a size; write it like 4096, 500M or 1.5GiB")),
    }
}

/// Reads bytes a second: a size, which may end in `/s`.
pub fn parse_rate(text: &str) -> anyhow::Result<u64> {
    parse(text.strip_suffix("/s").unwrap_or(text))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::bytes;

    #[test]
    fn all_units_count_in_1024s() {
        for (text, expected) in [
            ("0", 0),
            ("17", 17),
            ("17B", 17),
            ("64K", 64 << 10),
            ("64kB", 64 << 10),
            ("10m", 10 << 20),
            ("1Gi", 1 << 30),
            ("1.5GiB", 3 << 29),
            ("5 GB", 5 << 30),
            ("2T", 2 << 40),
            ("18446744073709551615", u64::MAX),
        ] {
            assert_eq!(parse(text).unwrap(), expected, "{text}");
        }
    }

    #[test]
    fn what_is_printed_is_read() {
        for size in [0, 1023, 1536, 3 << 29, 5 << 40] {
            assert_eq!(parse(&bytes(size)).unwrap(), size);
            assert_eq!(parse_rate(&format!("{}/s", bytes(size))).unwrap(), size);
        }
    }

    #[test]
    fn what_could_be_misread_or_overflow_is_refused() {
        for text in ["", "K", "1.5", "1,5G", "-1", "3X", "1M/s", "99999999999999T"] {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
