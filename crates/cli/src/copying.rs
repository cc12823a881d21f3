//! What is being copied between nodes, in words.

use onefold_admin::words::{bytes, duration};
use onefold_files::Usage;

/// What is under way and when it will be over; nothing when nothing is.
pub fn copying(usage: &Usage) -> Option<String> {
    let mut parts = Vec::new();
    if usage.missing_bytes > 0 {
        parts.push(format!("{} of missing replicas to copy", bytes(usage.missing_bytes)));
    }
    if usage.uneven_bytes > 0 {
        parts.push(format!("{} to move to emptier disks", bytes(usage.uneven_bytes)));
    } else if usage.moves_running > 0 {
        parts.push(format!("{} replicas being moved", usage.moves_running));
    }
    if parts.is_empty() {
        return None;
    }
    let rate = usage.copied_bytes_per_second;
    if rate > 0 {
        let left = usage.missing_bytes + usage.uneven_bytes;
        parts.push(format!("{}/s, about {} left", bytes(rate), duration(left / rate)));
    }
    Some(parts.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_is_told_what_is_left_and_for_how_long() {
        assert_eq!(copying(&Usage::default()), None);
        let usage =
            Usage { missing_bytes: 3 << 30, copied_bytes_per_second: 8 << 20, ..Usage::default() };
        let told = copying(&usage).expect("something is to be copied");
        assert_eq!(told, "3.0 GiB of missing replicas to copy, 8.0 MiB/s, about 6 min left");
        let usage = Usage { moves_running: 2, ..Usage::default() };
        assert_eq!(copying(&usage).as_deref(), Some("2 replicas being moved"));
    }
}
