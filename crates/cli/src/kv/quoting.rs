//! Bytes in double quotes with the escapes of Go, which is how etcdctl reads and writes them.

use anyhow::{Context, bail};

/// The letters that stand for one byte behind a backslash.
const ESCAPES: [(char, u8); 9] = [
    ('a', 0x07),
    ('b', 0x08),
    ('f', 0x0c),
    ('n', b'\n'),
    ('r', b'\r'),
    ('t', b'\t'),
    ('v', 0x0b),
    ('\\', b'\\'),
    ('"', b'"'),
];

/// Any bytes as one line of text, in quotes.
pub fn quote(bytes: &[u8]) -> String {
    let mut text = String::from('"');
    for chunk in bytes.utf8_chunks() {
        for character in chunk.valid().chars() {
            let code = u32::from(character);
            let is_invisible = character.is_control() || character.is_whitespace();
            match ESCAPES.iter().find(|(_, byte)| char::from(*byte) == character) {
                Some((letter, _)) => text.extend(['\\', *letter]),
                None if character == ' ' || !is_invisible => text.push(character),
                None if character.is_ascii() => text += &format!("\\x{code:02x}"),
                None => text += &format!("\\u{code:04x}"),
            }
        }
        text.extend(chunk.invalid().iter().map(|byte| format!("\\x{byte:02x}")));
    }
    text + "\""
}

/// Reads what follows an opening quote. Gives its bytes, and the text behind the closing quote.
pub fn unquote(mut text: &str) -> anyhow::Result<(Vec<u8>, &str)> {
    let mut bytes = Vec::new();
    loop {
        let end = text.find(['"', '\\']).context("a quote is not closed")?;
        let (plain, marked) = text.split_at(end);
        bytes.extend_from_slice(plain.as_bytes());
        if let Some(rest) = marked.strip_prefix('"') {
            return Ok((bytes, rest));
        }
        let Some(rest) = unescape(&marked[1..], &mut bytes) else {
            let shown: String = marked.chars().take(2).collect();
            bail!(
                "{shown} begins no valid escape; write \\\\ for a backslash, or use single quotes"
            );
        };
        text = rest;
    }
}

/// Appends the meaning of what follows a backslash, and gives the rest.
fn unescape<'t>(text: &'t str, bytes: &mut Vec<u8>) -> Option<&'t str> {
    let letter = text.chars().next()?;
    if let Some((_, byte)) = ESCAPES.iter().find(|(known, _)| *known == letter) {
        bytes.push(*byte);
        return Some(&text[1..]);
    }
    let (place, radix) = match letter {
        'x' => (1..3, 16),
        'u' => (1..5, 16),
        'U' => (1..9, 16),
        _ => (0..3, 8),
    };
    let mut digits = text.get(place.clone())?.chars();
    let code = digits.try_fold(0, |code, digit| Some(code * radix + digit.to_digit(radix)?))?;
    match letter {
        'u' | 'U' => bytes.extend(char::from_u32(code)?.to_string().bytes()),
        _ => bytes.push(u8::try_from(code).ok()?),
    }
    Some(&text[place.end..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_byte_survives_quoting() {
        let all: Vec<u8> = (0..=255).chain("é\u{a0}\u{1f600}".bytes()).collect();
        let quoted = quote(&all);
        assert_eq!(unquote(&quoted[1..]).unwrap(), (all, ""));
        assert_eq!(quote(b"it's \"\x1b\0\xff\n"), r#""it's \"\x1b\x00\xff\n""#);
    }

    #[test]
    fn numbers_stand_for_bytes_or_characters() {
        let (bytes, rest) = unquote(r#"\101\xe9\u00e9\U0001f600" more"#).unwrap();
        assert_eq!(bytes, [b"A\xe9", "é\u{1f600}".as_bytes()].concat());
        assert_eq!(rest, " more");
        for bad in [r#"\d""#, r#"\x4""#, r#"\x+4""#, r#"\400""#, r#"\ud800""#, r#"\éé""#, r#"a\""#]
        {
            assert!(unquote(bad).is_err(), "{bad}");
        }
    }
}
