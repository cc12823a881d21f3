//! Values come back from their text and their bytes, and sort rightly.

use proptest::prelude::*;

use super::*;
use crate::api::key_options::Comparison;
use crate::api::{Column, ColumnType};

fn batch_of(type_name: &str, text: &str) -> Option<RowBuffer> {
    let mut buffer = RowBuffer::new(&[Column::new("a", ColumnType::named(type_name).unwrap())]);
    buffer.columns[0].push_text(text.as_bytes())?;
    Some(buffer)
}

/// The text of a value that has been through the shuffle.
fn printed(type_name: &str, text: &str) -> Option<String> {
    let mut buffer = batch_of(type_name, text)?;
    let mut encoder = RowEncoder::default();
    encoder.encode(buffer.columns.iter(), 0..1);
    let mut decoder = RowDecoder::default();
    decoder.push(encoder.row(0));
    decoder.decode(&mut buffer).unwrap();
    let mut text = Vec::new();
    append_text(buffer.columns[0].kind(), buffer.columns[0].get(1), &mut text).ok()?;
    String::from_utf8(text).ok()
}

fn key(type_name: &str, text: &str, comparison: Comparison) -> Vec<u8> {
    let values = &batch_of(type_name, text).expect(text).columns[0];
    let mut key = Vec::new();
    encode_key(values.kind(), values.get(0), comparison, &mut key);
    key
}

const ASCENDING: [(&str, &str); 13] = [
    ("bigint", "-9223372036854775808 -257 -256 -2 -1 0 1 255 256 9223372036854775807"),
    ("uint64", "0 9223372036854775808 18446744073709551615"),
    ("double", "-Infinity -2.5 -0.0 5e-324 3e-7 0.1 2.0 Infinity NaN"),
    ("float", "-0.1 0.1 16777216.0"),
    ("decimal(4,2)", "-99.99 -0.01 0.00 10.50"),
    ("decimal(38,1)", "-9999999999999999999999999999999999999.9 -0.1 0.0 0.1 25.6"),
    ("date", "-Infinity 0000-01-01 1900-03-01 1969-12-31 2000-02-29 2000-03-01 Infinity"),
    ("time", "00:00:00 00:00:00.000001 24:00:00"),
    ("timestamp_ntz_ns", "1677-09-21T12:00:00 1969-12-31T23:59:59.999999999 Infinity"),
    ("interval", "P0M0DT0.256S P0M29DT0.000S P1M0DT0.001S"),
    ("uuid", "00112233-4455-6677-8899-aabbccddeeff f0112233-4455-6677-8899-aabbccddeeff"),
    ("string", " \0 \0\0 \u{1} a a\0 abcdefghi\u{1}jklmnopq é"),
    ("json", r#"-1e3 2 10 "10" "2" false true"#),
];

#[test]
fn values_keep_their_text_and_sort_in_both_directions() {
    for (kind, texts) in ASCENDING {
        for text in texts.split(' ') {
            assert_eq!(printed(kind, text).as_deref(), Some(text));
        }
        for is_reversed in [false, true] {
            let comparison = Comparison { is_numeric: false, is_reversed };
            let keys = texts.split(' ').map(|text| key(kind, text, comparison));
            assert!(keys.is_sorted_by(|a, b| if is_reversed { a > b } else { a < b }), "{kind}");
        }
    }
}

#[test]
fn nothing_is_cut_to_fit() {
    for (kind, texts) in [
        ("decimal(4,2)", "100 0.001 - . .-5 1,5 1e2 1e-3"),
        ("tinyint", "128 -129 1.5 1.000"),
        ("uint8", "-1 256"),
        ("float", "1e39"),
        ("date", "1970-01-01T12:00 1900-02-29 2026-04-31"),
        ("time", "12:00:00+01"),
        ("timestamp", "1970-01-01T00:00:00.0000001Z"),
        ("timestamp_ntz", "1970-01-01T00:00:00+01:00"),
        ("timestamp_ns", "9999-01-01T00:00:00"),
    ] {
        for text in texts.split(' ') {
            assert_eq!(batch_of(kind, text), None, "{text}");
        }
    }
    assert_eq!(printed("decimal(4,2)", "-.500").unwrap(), "-0.50");
    assert_eq!(printed("decimal(4,2)", "0E-8").unwrap(), "0.00");
    assert_eq!(
        printed("timestamp", "1970-01-01 00:59:59.9+01:00").unwrap(),
        "1969-12-31T23:59:59.9Z"
    );
}

#[test]
fn fuzz_a_value_that_is_read_reads_the_same_from_its_own_text() {
    let seeds = ASCENDING.iter().flat_map(|(_, texts)| texts.split(' '));
    onefold_fuzz::Target::new("values", seeds).cases(500).run(|text| {
        let text = str::from_utf8(text)?;
        for (kind, _) in ASCENDING {
            let Some(first) = printed(kind, text) else { continue };
            assert_eq!(printed(kind, &first), Some(first));
        }
        Ok::<_, std::str::Utf8Error>(())
    });
}

proptest! {
    #[test]
    fn rows_are_encoded_as_their_keys_and_come_back(
        rows in prop::collection::vec(any::<(Option<i64>, u8, Option<Vec<u8>>)>(), 0..300),
        least_byte in prop::sample::select(&[0_u8, 2][..]),
    ) {
        let columns = Column::list("a:bigint,b:binary,c:uint64,d:binary").unwrap();
        let mut buffer = RowBuffer::new(&columns);
        for (number, shift, bytes) in rows {
            let bytes = bytes.map(|bytes| Vec::from_iter(bytes.iter().map(|byte| least_byte.max(*byte))));
            let word = number.map_or(Value::Null, |number| Value::Word(number >> (shift % 64)));
            for pair in buffer.columns.chunks_mut(2) {
                pair[0].push(word);
                pair[1].push(bytes.as_deref().map_or(Value::Null, Value::Bytes));
            }
        }
        let mut encoder = RowEncoder::default();
        let mut decoder = RowDecoder::default();
        let mut decoded = RowBuffer::new(&columns);
        let ascending = Comparison { is_numeric: false, is_reversed: false };
        for step in steps_of(&buffer) {
            encoder.encode(buffer.columns.iter(), step.clone());
            for row in step {
                let mut keys = Vec::new();
                for values in &buffer.columns {
                    encode_key(values.kind(), values.get(row), ascending, &mut keys);
                }
                prop_assert_eq!(encoder.row(row), &keys[..]);
                decoder.push(&keys);
            }
        }
        prop_assert!(decoder.decode(&mut decoded).is_some());
        prop_assert_eq!(&decoded, &buffer);
        decoder.push(&[0xff; 3]);
        prop_assert!(decoder.decode(&mut decoded).is_none());
    }

    #[test]
    fn numbers_in_text_are_read_and_compared_as_floats_are(
        texts in prop::array::uniform2("-?[0129]{1,4}(\\.[0129]{1,9})?(e-?[0-9])?"),
    ) {
        let [a, b] = texts.each_ref().map(|text| text.parse::<f64>().unwrap());
        let read = batch_of("double", &texts[0]).unwrap();
        prop_assert_eq!(read.columns[0].get(0), Value::of_float(a));
        let numeric = Comparison { is_numeric: true, is_reversed: false };
        let [one, other] = texts.map(|text| key("string", &text, numeric));
        prop_assert_eq!(Some(one.cmp(&other)), a.partial_cmp(&b));
    }
}
