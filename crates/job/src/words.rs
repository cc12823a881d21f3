//! Splits text at ASCII white space, eight bytes at a time. Each turn of a module's loop checks for an
//! interrupt, which doubles the cost of a loop over single bytes.

/// What `str::split_ascii_whitespace` gives.
#[inline]
pub(crate) fn split(text: &str) -> impl Iterator<Item = &str> {
    let (bytes, mut start, mut at) = (text.as_bytes(), 0, 0);
    std::iter::from_fn(move || {
        while start < bytes.len() {
            let end = at + bytes[at..].first_chunk().map_or(0, |eight| above_space(*eight));
            at = end + 1;
            if bytes.get(end).is_none_or(u8::is_ascii_whitespace) {
                let word = std::mem::replace(&mut start, at)..end;
                if !word.is_empty() {
                    return Some(&text[word]);
                }
            }
        }
        None
    })
}

/// How many of the first bytes are neither spaces nor control characters.
#[inline]
fn above_space(bytes: [u8; 8]) -> usize {
    const ONES: u64 = u64::MAX / 255;
    let word = u64::from_le_bytes(bytes);
    (word.wrapping_sub(ONES * 0x21) & !word & (ONES * 0x80)).trailing_zeros() as usize / 8
}

#[cfg(test)]
mod tests {
    #[test]
    fn words_are_those_of_the_standard_library() {
        let pieces = ["", " ", "\t", "\x0b", "!", "à", "seven77", "\r\n"];
        for choice in 0..1 << 15 {
            let text: String = (0..5).map(|at| pieces[choice >> (3 * at) & 7]).collect();
            assert!(super::split(&text).eq(text.split_ascii_whitespace()), "{text:?}");
        }
    }
}
