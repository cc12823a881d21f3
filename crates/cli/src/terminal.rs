//! Text from others stays text: whoever names a file or writes a log cannot make a terminal obey.
//!
//! The macros here take the place of those of the standard library in the whole program, so no message can forget
//! that. What must arrive byte for byte, such as the content of a file, is written to standard output directly.

use std::borrow::Cow;
use std::io::{self, IsTerminal, Write};

macro_rules! print {
    ($($arguments:tt)+) => { std::print!("{}", $crate::terminal::escaped(&format!($($arguments)+))) };
}

macro_rules! println {
    () => { std::println!() };
    ($($arguments:tt)+) => { std::println!("{}", $crate::terminal::escaped(&format!($($arguments)+))) };
}

macro_rules! eprint {
    ($($arguments:tt)+) => { std::eprint!("{}", $crate::terminal::escaped(&format!($($arguments)+))) };
}

macro_rules! eprintln {
    () => { std::eprintln!() };
    ($($arguments:tt)+) => { std::eprintln!("{}", $crate::terminal::escaped(&format!($($arguments)+))) };
}

/// Whether a character is a control character, turns the direction of writing, or separates lines.
pub fn is_obeyed(character: char) -> bool {
    character.is_control()
        || matches!(character, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Text with escapes for what a terminal would obey, except newlines and tabs. JSON keeps its meaning.
pub fn escaped(text: &str) -> Cow<'_, str> {
    let needs_escape = |character| is_obeyed(character) && !matches!(character, '\n' | '\t');
    if !text.contains(needs_escape) {
        return text.into();
    }
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        if !needs_escape(character) {
            escaped.push(character);
        } else if character < ' ' {
            escaped.extend(character.escape_debug());
        } else {
            // These can stand in the strings of JSON as they are, so they get its form of an escape.
            escaped += &format!("\\u{:04x}", u32::from(character));
        }
    }
    escaped.into()
}

/// Prints a key or a value on a line: unchanged for a program, and [escaped] for a terminal.
pub fn print_data(bytes: &[u8]) -> io::Result<()> {
    let mut out = io::stdout().lock();
    if out.is_terminal() {
        return writeln!(out, "{}", escaped(&String::from_utf8_lossy(bytes)));
    }
    out.write_all(bytes)?;
    writeln!(out)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_newlines_and_tabs_reach_the_terminal() {
        assert_eq!(escaped("a\t\"ä\"\\\n"), "a\t\"ä\"\\\n");
        assert_eq!(escaped("\u{1b}[2J\r\u{9b}\u{202e}"), r"\u{1b}[2J\r\u009b\u202e");
    }

    #[test]
    fn escaped_json_has_the_same_value() {
        let text = String::from_iter(('\0'..='\u{2100}').filter(|character| is_obeyed(*character)));
        let json = serde_json::to_string(&text).unwrap();
        assert!(!escaped(&json).contains(is_obeyed));
        assert_eq!(serde_json::from_str::<String>(&escaped(&json)).unwrap(), text);
    }
}
