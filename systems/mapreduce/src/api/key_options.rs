//! Options in the manner of `sort`, as Hadoop's `KeyFieldBasedComparator` and `KeyFieldBasedPartitioner`
//! take them: `-n`, `-r` and `-k FIELD[.BYTE][nr][,FIELD[.BYTE][nr]]`.

use std::ops::Range;

use memchr::memmem::Finder;

/// How keys are compared.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Comparison {
    pub(crate) is_numeric: bool,
    pub(crate) is_reversed: bool,
}

/// A key of the job `sort`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SortKey<'a> {
    Fields(KeyPart),
    Named(&'a str, Comparison),
}

impl<'a> SortKey<'a> {
    /// What follows a `-k`: numbers of fields, or `NAME[:FLAGS]`. `general` is what `-n` and `-r` say.
    pub(super) fn parse(text: &'a str, general: Comparison) -> Self {
        if let Some(part) = KeyPart::parse(text) {
            return Self::numbered(part, general);
        }
        let (name, flags) = match text.rsplit_once(':') {
            Some((name, flags @ ("" | "n" | "r" | "nr" | "rn"))) => (name, flags),
            Some((name, "asc")) => {
                return Self::Named(name, Comparison { is_reversed: false, ..general });
            }
            Some((name, "desc")) => (name, "r"),
            _ => (text, ""),
        };
        let is_numeric = general.is_numeric || flags.contains('n');
        let is_reversed = general.is_reversed || flags.contains('r');
        Self::Named(name, Comparison { is_numeric, is_reversed })
    }

    /// As for `sort`, numbered fields with flags of their own take no general ones.
    pub(super) fn numbered(mut part: KeyPart, general: Comparison) -> Self {
        part.inherit(general);
        Self::Fields(part)
    }
}

/// A part of a key, and how it is compared.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct KeyPart {
    /// Fields before its first one, and bytes of that field before it.
    start: (usize, usize),
    /// Fields before its last one, and bytes of that field within it, where 0 means all. Without it the
    /// part reaches to the end of the key.
    end: Option<(usize, usize)>,
    pub(crate) comparison: Comparison,
}

/// The parts that options name; without `-k`, the whole key. `None` if they are malformed.
pub(crate) fn parse(options: &str) -> Option<Vec<KeyPart>> {
    let (mut parts, mut whole) = (Vec::new(), KeyPart::default());
    let mut words = options.split_whitespace();
    while let Some(word) = words.next() {
        match word.strip_prefix("-k") {
            Some("") => parts.push(KeyPart::parse(words.next()?)?),
            Some(text) => parts.push(KeyPart::parse(text)?),
            None => (whole.take_flags(word) == "-").then_some(())?,
        }
    }
    for part in &mut parts {
        part.inherit(whole.comparison);
    }
    Some(if parts.is_empty() { vec![whole] } else { parts })
}

impl KeyPart {
    fn parse(text: &str) -> Option<Self> {
        let mut part = Self::default();
        let (start, end) = text.split_once(',').map_or((text, None), |(a, b)| (a, Some(b)));
        let (field, byte) = position(part.take_flags(start))?;
        part.start = (field, byte.unwrap_or(1).checked_sub(1)?);
        if let Some(end) = end {
            let (field, byte) = position(part.take_flags(end))?;
            part.end = Some((field, byte.unwrap_or(0)));
        }
        Some(part)
    }

    /// Takes `n` and `r` from the end of a text, and gives back the rest.
    fn take_flags<'t>(&mut self, text: &'t str) -> &'t str {
        let rest = text.trim_end_matches(['n', 'r']);
        self.comparison.is_numeric |= text[rest.len()..].contains('n');
        self.comparison.is_reversed |= text[rest.len()..].contains('r');
        rest
    }

    fn inherit(&mut self, flags: Comparison) {
        if self.comparison == Comparison::default() {
            self.comparison = flags;
        }
    }

    /// Its columns in a table of some width, unless it begins or ends within one. A number has only one.
    pub(crate) fn columns(&self, width: usize) -> Option<Range<usize>> {
        let (first, 0) = self.start else { return None };
        let (last, 0) = self.end.unwrap_or((width, 0)) else { return None };
        let last = if self.comparison.is_numeric { last.min(first) } else { last };
        Some(first..width.min(last + 1))
    }

    /// Its bytes in a key; none where the key is too short.
    pub(crate) fn of<'k>(&self, key: &'k [u8], separator: &Finder<'_>) -> &'k [u8] {
        let field_end = |field: usize| separator.find_iter(key).nth(field).unwrap_or(key.len());
        let offset = |(field, bytes): (usize, usize)| match field {
            0 => bytes,
            _ => (field_end(field - 1) + separator.needle().len()).saturating_add(bytes),
        };
        let end = match self.end {
            None => key.len(),
            Some((field, 0)) => field_end(field),
            Some(end) => offset(end).min(key.len()),
        };
        key.get(offset(self.start)..end).unwrap_or_default()
    }

    /// Appends bytes that sort as its text is to sort. No encoding is the beginning of another one, so
    /// what is appended next only decides ties, and inverting all bits reverses the order.
    pub(crate) fn encode(&self, text: &[u8], out: &mut Vec<u8>) {
        let start = out.len();
        if self.comparison.is_numeric {
            encode_number(text, out);
        } else {
            for &byte in text {
                out.push(byte);
                if byte == 0 {
                    out.push(1);
                }
            }
            out.extend([0, 0]);
        }
        if self.comparison.is_reversed {
            invert(&mut out[start..]);
        }
    }
}

/// `FIELD[.BYTE]`, with the field counted from 0.
fn position(text: &str) -> Option<(usize, Option<usize>)> {
    let (field, byte) = match text.split_once('.') {
        Some((field, byte)) => (field, Some(byte.parse().ok()?)),
        None => (text, None),
    };
    Some((field.parse::<usize>().ok()?.checked_sub(1)?, byte))
}

/// The decimal number that a text begins with, of any length: its sign, how many digits stand before
/// the point, and the digits. As for `sort -n`, a text without a number counts as 0.
fn encode_number(text: &[u8], out: &mut Vec<u8>) {
    let digits = |text: &[u8]| text.iter().take_while(|byte| byte.is_ascii_digit()).count();
    let text = text.trim_ascii_start();
    let unsigned = text.strip_prefix(b"-").unwrap_or(text);
    let (mut whole, rest) = unsigned.split_at(digits(unsigned));
    let rest = rest.strip_prefix(b".").unwrap_or_default();
    let mut fraction = &rest[..digits(rest)];
    while let [b'0', more @ ..] = whole {
        whole = more;
    }
    while let [more @ .., b'0'] = fraction {
        fraction = more;
    }
    let is_negative = unsigned.len() < text.len() && whole.len() + fraction.len() > 0;
    out.push(u8::from(!is_negative));
    let start = out.len();
    out.extend(u32::try_from(whole.len()).expect("lines are bounded").to_be_bytes());
    out.extend_from_slice(whole);
    out.extend_from_slice(fraction);
    out.push(0);
    if is_negative {
        invert(&mut out[start..]);
    }
}

pub(crate) fn invert(bytes: &mut [u8]) {
    bytes.iter_mut().for_each(|byte| *byte = !*byte);
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn encoded(options: &str, key: &str) -> Vec<u8> {
        let mut out = Vec::new();
        for part in parse(options).expect(options) {
            part.encode(part.of(key.as_bytes(), &Finder::new(":")), &mut out);
        }
        out
    }

    #[test]
    fn options_name_fields_and_bytes() {
        for (options, expected) in [
            ("", "ab::cde::f"),
            ("-k1,1", "ab"),
            ("-k 2", "cde::f"),
            ("-k1.2,2.2nr", "b::cd"),
            ("-k2n,2.0", "cde"),
            ("-k3,9", "f"),
            ("-k4,4", ""),
            ("-k3,1", ""),
        ] {
            let parts = parse(options).expect(options);
            assert_eq!(parts[0].of(b"ab::cde::f", &Finder::new("::")), expected.as_bytes());
        }
        for options in ["-k", "-k0", "-k1.0", "-k1,0", "-k1,2g", "-f", "-t:", "k1", "-k1,2,3"] {
            assert_eq!(parse(options), None, "{options}");
        }
        assert_eq!(parse("-nr -k1,1 -k2,2n"), parse("-k1,1nr -k2,2n"));
    }

    proptest! {
        #[test]
        fn encoded_keys_sort_as_their_parts_do(
            keys in prop::array::uniform2(("[a\\x00\\x01]{0,3}", "-?[0-2]{0,3}(\\.[0-2]{0,3})?")),
        ) {
            let [a, b] = &keys;
            let number = |text: &str| text.parse::<f64>().unwrap_or(0.0);
            let numbers = number(&a.1).partial_cmp(&number(&b.1)).expect("both are numbers");
            let order = |options| {
                let [a, b] = [a, b].map(|key| encoded(options, &format!("{}:{}", key.0, key.1)));
                a.cmp(&b)
            };
            prop_assert_eq!(order("-k1,1 -k2,2nr"), a.0.cmp(&b.0).then(numbers.reverse()));
            prop_assert_eq!(order("-k2,2n -k1,1r"), numbers.then(b.0.cmp(&a.0)));
        }
    }
}
