//! The query of a request, as `s3s` reads it.

use hyper::Uri;

/// Names and values, decoded; a value is empty where there is none.
pub(crate) fn pairs(uri: &Uri) -> Vec<(String, String)> {
    let pairs = uri.query().unwrap_or_default().split('&').filter(|pair| !pair.is_empty());
    let pairs = pairs.map(|pair| pair.split_once('=').unwrap_or((pair, "")));
    pairs.map(|(name, value)| (decode(name), decode(value))).collect()
}

/// The value of one parameter.
pub(crate) fn value(uri: &Uri, name: &str) -> Option<String> {
    pairs(uri).into_iter().find_map(|(found, value)| (found == name).then_some(value))
}

/// Text without percent signs and pluses.
pub(crate) fn decode(text: &str) -> String {
    let mut bytes = text.bytes();
    let mut decoded = Vec::with_capacity(text.len());
    while let Some(byte) = bytes.next() {
        let mut ahead = bytes.clone();
        let mut digit = || char::from(ahead.next()?).to_digit(16);
        match (byte, digit(), digit()) {
            (b'%', Some(high), Some(low)) => {
                decoded.push((high << 4 | low) as u8);
                bytes.nth(1);
            }
            (b'+', ..) => decoded.push(b' '),
            _ => decoded.push(byte),
        }
    }
    String::from_utf8_lossy(&decoded).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_query_is_decoded() {
        let uri = Uri::from_static("/b?prefix=a%2Fb+c%zz&acl&X=1=2");
        let expected = [("prefix", "a/b c%zz"), ("acl", ""), ("X", "1=2")];
        let expected = expected.map(|(name, value)| (name.to_owned(), value.to_owned()));
        assert_eq!(pairs(&uri), expected);
        assert_eq!((value(&uri, "acl"), value(&uri, "x")), (Some(String::new()), None));
    }
}
