//! Hive's conventions for tables: fields of a line with tabs between them, and folders named `column=value`.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use jiff::tz::TimeZone;
use percent_encoding::percent_decode_str;
use serde::{Deserialize, Serialize};

use crate::api::{Load, position_of};

/// The field that stands for null.
pub(crate) const NULL: &[u8] = br"\N";

/// What stands for null, and for the empty string, in the name of a folder.
const NULL_FOLDER: &str = "__HIVE_DEFAULT_PARTITION__";

/// Appends a value as a field, which has neither tabs nor line ends.
pub(crate) fn append_field(value: &[u8], out: &mut Vec<u8>) {
    // Without an early end, this loop is vectorised.
    let is_plain = value.iter().fold(true, |all, byte| all & (*byte > b'\r') & (*byte != b'\\'));
    if is_plain {
        return out.extend_from_slice(value);
    }
    for &byte in value {
        match byte {
            b'\t' | b'\n' | b'\r' | b'\\' => out.extend(byte.escape_ascii()),
            _ => out.push(byte),
        }
    }
}

/// The value of a field. A backslash that begins no escape stays.
pub(crate) fn field_value(mut field: &[u8]) -> Option<Cow<'_, [u8]>> {
    if field == NULL {
        return None;
    }
    if !field.contains(&b'\\') {
        return Some(Cow::Borrowed(field));
    }
    let mut value = Vec::with_capacity(field.len());
    loop {
        let (byte, rest) = match field {
            [b'\\', b't', rest @ ..] => (b'\t', rest),
            [b'\\', b'n', rest @ ..] => (b'\n', rest),
            [b'\\', b'r', rest @ ..] => (b'\r', rest),
            [b'\\', b'\\', rest @ ..] => (b'\\', rest),
            [byte, rest @ ..] => (*byte, rest),
            [] => return Some(Cow::Owned(value)),
        };
        value.push(byte);
        field = rest;
    }
}

/// Whether text has what stands for null or for a character in a field.
pub(crate) fn has_escape(text: &[u8]) -> bool {
    let mut backslashes = memchr::memchr_iter(b'\\', text);
    backslashes.any(|at| matches!(text.get(at + 1), Some(b'N' | b't' | b'n' | b'r' | b'\\')))
}

/// Lines of fields as the text that they stand for. Null is none.
pub(crate) fn plain_text(lines: &[u8]) -> Vec<u8> {
    let mut text = Vec::with_capacity(lines.len());
    for field in lines.split_inclusive(|byte| matches!(byte, b'\t' | b'\n')) {
        let (field, end) = field.split_at(field.len() - 1);
        text.extend_from_slice(&field_value(field).unwrap_or_default());
        text.extend_from_slice(end);
    }
    text
}

/// Appends `column=value`, escaped.
pub(crate) fn append_folder(column: &str, value: &str, out: &mut String) {
    append_escaped(column, out);
    out.push('=');
    append_escaped(if value.is_empty() { NULL_FOLDER } else { value }, out);
}

fn append_escaped(text: &str, out: &mut String) {
    for character in text.chars() {
        if character.is_ascii_control() || "\"#%'*/:=?\\{[]^".contains(character) {
            write!(out, "%{:02X}", character as u8).expect("a string takes everything");
        } else {
            out.push(character);
        }
    }
}

/// The partition columns of a load that are numbers. A folder does not tell, and as text `1.1` is not `1.10`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct NumericColumns(pub(crate) BTreeSet<String>);

impl NumericColumns {
    /// The job's temporary file that has them, as JSON. A task of release 0.4.0 writes none.
    pub(crate) const FILE: &str = "numeric-partitions";
    pub(crate) const FILE_BYTES_MAX: u64 = 1 << 20;

    pub(crate) fn decode(file: &[u8]) -> Self {
        serde_json::from_slice(file).unwrap_or_default()
    }
}

/// The folders within one folder of a table, by what their names mean. Programs differ in what they escape.
#[derive(Debug)]
pub(crate) struct Spellings {
    numeric: NumericColumns,
    names: BTreeMap<(Vec<u8>, Vec<u8>), Vec<String>>,
}

impl Spellings {
    pub(crate) fn new(numeric: NumericColumns) -> Self {
        Self { numeric, names: BTreeMap::new() }
    }

    pub(crate) fn add(&mut self, name: &str) {
        if let Some(meaning) = meaning(name, &self.numeric) {
            let names = self.names.entry(meaning).or_default();
            names.push(name.to_owned());
            names.sort_unstable();
        }
    }

    /// The folder that means the same as this name.
    ///
    /// # Errors
    /// There are several, and the load would replace only one of them. Or it would replace one that may be another
    /// partition.
    pub(crate) fn find(&self, name: &str, load: Load) -> Result<Option<&str>, String> {
        let names = meaning(name, &self.numeric).and_then(|meaning| self.names.get(&meaning));
        match names.map_or(&[][..], Vec::as_slice) {
            [first, second, ..] if load == Load::OverwritePartitions => Err(format!(
                "the table has one partition in the two folders {first:?} and {second:?}; move the files of one into \
                 the other, and remove it"
            )),
            [stored] if load == Load::OverwritePartitions && self.may_differ(name, stored) => {
                Err(format!(
                    "the table's folder {stored:?} is the partition {name:?} only if that column is a number there \
                     too; have the job write the column as text, or rename the folder to {name:?}"
                ))
            }
            names => {
                Ok(names.iter().map(String::as_str).find(|stored| !self.may_differ(name, stored)))
            }
        }
    }

    /// Whether two folders of one number may be two partitions of text, as the versions `1.1` and `1.10` are.
    fn may_differ(&self, name: &str, stored: &str) -> bool {
        let as_text = |folder| meaning(folder, &NumericColumns::default());
        if as_text(name) == as_text(stored) {
            return false;
        }
        let column = as_text(name).map(|(column, _)| column).unwrap_or_default();
        let mut siblings = self.names.keys().filter(|(other, _)| *other == column);
        let has_text = siblings.any(|(_, value)| !value.is_empty() && !is_number(value));
        has_text || has_padded_fraction(name) || has_padded_fraction(stored)
    }
}

fn is_number(value: &[u8]) -> bool {
    str::from_utf8(value).is_ok_and(|value| plain_number(value).is_some())
}

/// Whether a folder's number ends in zeros that follow other decimals, as `1.10` does and `1.0` does not.
fn has_padded_fraction(folder: &str) -> bool {
    let value = folder.split_once('=').map_or("", |(_, value)| value);
    let fraction = value.split_once('.').map_or("", |(_, fraction)| fraction);
    let is_plain = fraction.bytes().all(|byte| byte.is_ascii_digit());
    is_plain && fraction.ends_with('0') && !fraction.trim_end_matches('0').is_empty()
}

/// The column and the value.
fn meaning(folder: &str, numeric: &NumericColumns) -> Option<(Vec<u8>, Vec<u8>)> {
    let (column, value) = folder.split_once('=')?;
    let value = if value == NULL_FOLDER { "" } else { value };
    let value = Vec::from_iter(percent_decode_str(value));
    let is_numeric = numeric.0.contains(percent_decode_str(column).decode_utf8_lossy().as_ref());
    let spelling = if is_numeric { plain_number } else { usual_spelling };
    let usual = str::from_utf8(&value).ok().and_then(spelling);
    Some((percent_decode_str(column).collect(), usual.map_or(value, String::into_bytes)))
}

/// A number without an exponent and without needless zeros. Only one with an exponent is rounded.
fn plain_number(value: &str) -> Option<String> {
    let number: f64 = value.parse().ok()?;
    if value.contains(char::is_alphabetic) {
        return Some(number.to_string());
    }
    let digits = value.trim_start_matches(['+', '-']);
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let sign = if number < 0.0 { "-" } else { "" };
    let whole = whole.trim_start_matches('0');
    let plain = format!("{sign}{whole:0>1}.{}", fraction.trim_end_matches('0'));
    Some(plain.trim_end_matches('.').to_owned())
}

/// One spelling for a timestamp, a time of day, or a number with an exponent. A folder does not tell its type, so forms such as
/// `1.10`, which are often text, stay as they are.
fn usual_spelling(value: &str) -> Option<String> {
    if matches!(value.as_bytes(), [_, _, _, _, b'-', _, _, b'-', _, _, b'T' | b' ', _, _, b':', ..])
    {
        let instant = value.parse().map(|instant| TimeZone::UTC.to_datetime(instant));
        return instant.or_else(|_| value.parse()).ok().map(|time| time.to_string());
    }
    if matches!(value.as_bytes(), [_, _, b':', _, _, b':', ..]) {
        return value.parse().ok().map(|time: jiff::civil::Time| time.to_string());
    }
    let number: f64 = value.parse().ok()?;
    let has_exponent = value.contains("e+") || value.contains("e-");
    serde_json::to_string(&number).ok().filter(|_| has_exponent && number.is_finite())
}

/// A column whose value is in the name of a folder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FolderColumn {
    pub(crate) name: String,
    pub(crate) value: Option<String>,
}

impl FolderColumn {
    /// Those in the path of a file. Of two with one name, the inner one counts.
    pub(crate) fn of(path: &str) -> Vec<Self> {
        let decode = |text| percent_decode_str(text).decode_utf8_lossy().into_owned();
        let folders = path.rsplit_once('/').map_or("", |(folders, _)| folders).split('/');
        let mut columns: Vec<Self> = Vec::new();
        for (name, value) in folders.filter_map(|it| it.split_once('=')) {
            let name = decode(name);
            columns.retain(|it| it.name != name);
            columns.push(Self { name, value: (value != NULL_FOLDER).then(|| decode(value)) });
        }
        columns
    }

    /// The field of one of them.
    pub(crate) fn field(path: &str, name: &str) -> Option<Vec<u8>> {
        let mut columns = Self::of(path);
        let position = position_of(columns.iter().map(|column| &column.name), name)?;
        let mut field = Vec::new();
        match columns.swap_remove(position).value {
            Some(value) => append_field(value.as_bytes(), &mut field),
            None => field.extend_from_slice(NULL),
        }
        Some(field)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn are_equal(column: &str, one: &str, other: &str) -> bool {
        let numeric = NumericColumns(["n".to_owned()].into());
        meaning(&format!("{column}={one}"), &numeric)
            == meaning(&format!("{column}={other}"), &numeric)
    }

    #[test]
    fn a_numeric_partition_is_its_number() {
        for (one, other) in [("01", "1"), ("1.0", "1"), ("-0.50", "-5e-1"), ("inf", "Infinity")] {
            assert!(are_equal("n", one, other), "{one}");
        }
        assert!(!are_equal("n", "10", "1") && !are_equal("n", "-1", "1"));
        assert!(!are_equal("n", "9007199254740993", "9007199254740992"));
    }

    #[test]
    fn a_number_replaces_no_partition_that_may_be_text() {
        let find = |folders: &[&str], name, load| {
            let mut spellings = Spellings::new(NumericColumns(["n".to_owned()].into()));
            for folder in folders {
                spellings.add(folder);
            }
            spellings.find(name, load).map(|found| found.map(str::to_owned))
        };
        let replace = |folders, name| find(folders, name, Load::OverwritePartitions);
        assert!(replace(&["n=1.10"], "n=1.1").is_err());
        assert!(replace(&["n=1.1"], "n=1.10").is_err());
        assert!(replace(&["n=01", "n=beta"], "n=1").is_err());
        assert_eq!(replace(&["n=1.10"], "n=1.10"), Ok(Some("n=1.10".to_owned())));
        assert_eq!(replace(&["n=01", "n=2.0"], "n=1"), Ok(Some("n=01".to_owned())));
        assert_eq!(replace(&["n=01", "n=2.0"], "n=2"), Ok(Some("n=2.0".to_owned())));
        assert_eq!(find(&["n=1.10"], "n=1.1", Load::Append), Ok(None));
    }

    #[test]
    fn a_partition_is_its_value_in_the_spelling_of_any_writer() {
        let equal = |one, other| are_equal("c", one, other);
        for other in
            ["2026-03-01 09:30:00", "2026-03-01T10:30:00.000+01:00", "2026-03-01%2009:30:00%2B00"]
        {
            assert!(equal("2026-03-01T09%3A30%3A00Z", other), "{other}");
        }
        assert!(equal("0.00001", "1e-05") && equal("09:30:00.5", "09%3A30%3A00.500000"));
        assert!(!equal("1.1", "1.10") && !equal("2026-03-01", "2026-03-01 00:00:00"));
    }

    proptest::proptest! {
        #[test]
        fn any_value_comes_back_from_a_field_and_a_folder(value in "[\\\\\t\n\rNtn/=%2F.é ]{1,8}") {
            let (mut field, mut folder) = (Vec::new(), String::new());
            append_field(value.as_bytes(), &mut field);
            assert_eq!(field_value(&field).as_deref(), Some(value.as_bytes()));
            append_folder("a=b", &value, &mut folder);
            assert_eq!(FolderColumn::field(&format!("/t/{folder}/c=d"), "a=b"), Some(field));
        }
    }
}
