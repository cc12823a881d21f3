//! Detects a client's protocol from its first bytes.

/// A guess at it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Guess {
    Http,
    Plain,
    /// Only a line's end will tell. This is it, if none comes.
    Unsure {
        is_http: bool,
    },
}

/// Longest name of an HTTP method. Registered ones have up to 17 letters.
const METHOD_BYTES_MAX: usize = 20;

/// Longest line that is waited for.
const LINE_BYTES_MAX: usize = 8 << 10;

/// Judges the first bytes of a connection, of which there is at least one. An HTTP request begins with a
/// line such as `GET /accounts HTTP/1.1` (RFC 9112, section 3), and so does nothing else: `GET accounts`
/// may be meant for a store with a protocol of its own.
pub(super) fn guess(first: &[u8]) -> Guess {
    let line_end = first.iter().position(|byte| *byte == b'\n');
    let line = first[..line_end.unwrap_or(first.len())].trim_ascii_end();
    let is_of_method = |byte: &u8| byte.is_ascii_uppercase() || *byte == b'-';
    let method = line.iter().take_while(|byte| is_of_method(byte)).count();
    let is_method = (1..=METHOD_BYTES_MAX).contains(&method);
    if !is_method || line.get(method).is_some_and(|byte| *byte != b' ') {
        return Guess::Plain;
    }
    if line_end.is_some() {
        let version = line.rsplit(|byte| *byte == b' ').next().unwrap_or_default();
        return if version.starts_with(b"HTTP/") { Guess::Http } else { Guess::Plain };
    }
    match line.get(method + 1) {
        Some(b'/') if line.len() >= LINE_BYTES_MAX => Guess::Http,
        _ if line.len() >= LINE_BYTES_MAX => Guess::Plain,
        target => Guess::Unsure { is_http: target == Some(&b'/') },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_request_line_is_http() {
        for line in
            ["GET / HTTP/1.1", "POST /a?b=c HTTP/1.0", "OPTIONS * HTTP/1.1", "M-SEARCH * HTTP/1.1"]
        {
            let text = format!("{line}\r\nhost: a\r\n\r\n");
            assert_eq!(guess(text.as_bytes()), Guess::Http, "{line}");
            for length in 1..line.len() {
                let guessed = guess(&text.as_bytes()[..length]);
                assert!(
                    matches!(guessed, Guess::Unsure { .. }),
                    "{:?}: {guessed:?}",
                    &text[..length]
                );
            }
        }
        let plain: [&[u8]; 9] = [
            b"*1\r\n$4\r\nPING\r\n",
            b"PING\r\n",
            b"GET key\r\n",
            b"GET /key\r\n",
            b"get / HTTP/1.1\r\n",
            b"\r\n",
            b"\x16\x03\x01\x02\x00",
            b"\0",
            b"GET\tkey",
        ];
        for first in plain {
            assert_eq!(guess(first), Guess::Plain, "{:?}", first.escape_ascii().to_string());
        }
    }

    #[test]
    fn a_line_without_an_end_is_judged_by_its_beginning() {
        assert_eq!(guess(b"GET /acc"), Guess::Unsure { is_http: true });
        assert_eq!(guess(b"HELLO"), Guess::Unsure { is_http: false });
        let long = |first: &str| [first.as_bytes(), &[b'a'; LINE_BYTES_MAX]].concat();
        assert_eq!(guess(&long("GET /")), Guess::Http);
        assert_eq!(guess(&long("SET ")), Guess::Plain);
        assert_eq!(guess(&[b'A'; 100]), Guess::Plain);
    }
}
