//! The columns of tables, and their types.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Most digits of a decimal that is stored in 64 bits.
const WORD_DIGITS_MAX: u8 = 18;

/// Most digits of a decimal.
const DECIMAL_DIGITS_MAX: u8 = 38;

/// The type of a column. A job's plan stores it, so the names of the variants are a format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ColumnType {
    /// Of a column without any value, whose writer knew no type.
    Null,
    String,
    Json,
    /// A member of JSON Lines. It is held as JSON, but the text of a string has no quotes.
    Member,
    Binary,
    Boolean,
    Integer {
        bits: u8,
        is_signed: bool,
    },
    Float,
    Double,
    Decimal {
        precision: u8,
        scale: u8,
    },
    /// Days since 1970.
    Date,
    /// Since midnight, in the unit that has so many digits behind the second: 3, 6 or 9.
    Time {
        digits: u8,
    },
    /// Since 1970, in such a unit.
    Timestamp {
        digits: u8,
        is_utc: bool,
    },
    Uuid,
    /// Months, days and milliseconds.
    Interval,
}

/// The names of types, the usual one first.
const NAMES: &[(&[&str], ColumnType)] = {
    use ColumnType::*;
    &[
        (&["string", "varchar", "text"], String),
        (&["json"], Json),
        (&["binary"], Binary),
        (&["boolean", "bool"], Boolean),
        (&["tinyint", "int8"], Integer { bits: 8, is_signed: true }),
        (&["smallint", "int16"], Integer { bits: 16, is_signed: true }),
        (&["int", "int32", "integer"], Integer { bits: 32, is_signed: true }),
        (&["bigint", "int64", "long"], ColumnType::BIGINT),
        (&["uint8"], Integer { bits: 8, is_signed: false }),
        (&["uint16"], Integer { bits: 16, is_signed: false }),
        (&["uint32"], Integer { bits: 32, is_signed: false }),
        (&["uint64"], Integer { bits: 64, is_signed: false }),
        (&["float"], Float),
        (&["double"], Double),
        (&["date"], Date),
        (&["time_ms"], Time { digits: 3 }),
        (&["time"], Time { digits: 6 }),
        (&["time_ns"], Time { digits: 9 }),
        (&["timestamp_ms"], Timestamp { digits: 3, is_utc: true }),
        (&["timestamp"], Timestamp { digits: 6, is_utc: true }),
        (&["timestamp_ns"], Timestamp { digits: 9, is_utc: true }),
        (&["timestamp_ntz_ms"], Timestamp { digits: 3, is_utc: false }),
        (&["timestamp_ntz"], Timestamp { digits: 6, is_utc: false }),
        (&["timestamp_ntz_ns"], Timestamp { digits: 9, is_utc: false }),
        (&["uuid"], Uuid),
        (&["interval"], Interval),
    ]
};

impl ColumnType {
    pub(crate) const BIGINT: Self = Self::Integer { bits: 64, is_signed: true };

    pub(crate) fn named(name: &str) -> Option<Self> {
        let name = name.to_ascii_lowercase();
        if let Some((_, kind)) = NAMES.iter().find(|(names, _)| names.contains(&name.as_str())) {
            return Some(*kind);
        }
        let (precision, scale) =
            name.strip_prefix("decimal(")?.strip_suffix(')')?.split_once(',')?;
        Self::decimal(precision.trim().parse().ok()?, scale.trim().parse().ok()?)
    }

    /// `None` if there is no such decimal.
    pub(crate) fn decimal(precision: i32, scale: i32) -> Option<Self> {
        let precision = u8::try_from(precision).ok()?;
        let scale = u8::try_from(scale).ok()?;
        let exists = (1..=DECIMAL_DIGITS_MAX).contains(&precision) && scale <= precision;
        exists.then_some(Self::Decimal { precision, scale })
    }

    pub(crate) fn is_number(self) -> bool {
        matches!(self, Self::Integer { .. } | Self::Float | Self::Double | Self::Decimal { .. })
    }

    /// Whether a value is held in 64 bits, and not as bytes.
    pub(crate) fn is_word(self) -> bool {
        match self {
            Self::String
            | Self::Json
            | Self::Member
            | Self::Binary
            | Self::Uuid
            | Self::Interval => false,
            Self::Decimal { precision, .. } => precision <= WORD_DIGITS_MAX,
            _ => true,
        }
    }

    /// The type for the values of both, if they are of one family.
    pub(crate) fn widened(self, other: Self) -> Option<Self> {
        use ColumnType::*;
        match (self, other) {
            _ if self == other => Some(self),
            (Null, known) | (known, Null) => Some(known),
            (Integer { bits, is_signed }, Integer { bits: more, is_signed: sign })
                if is_signed == sign =>
            {
                Some(Integer { bits: bits.max(more), is_signed })
            }
            (Float | Double, Float | Double | Integer { .. })
            | (Integer { .. }, Float | Double) => Some(Double),
            (Time { digits }, Time { digits: more }) => Some(Time { digits: digits.max(more) }),
            (Timestamp { digits, is_utc }, Timestamp { digits: more, is_utc: zone }) => {
                Some(Timestamp { digits: digits.max(more), is_utc: is_utc || zone })
            }
            _ => {
                let (whole, scale) = self.digits()?;
                let (other_whole, other_scale) = other.digits()?;
                let scale = scale.max(other_scale);
                Self::decimal(whole.max(other_whole) + scale, scale)
            }
        }
    }

    /// The most digits of an exact number before and behind its point.
    fn digits(self) -> Option<(i32, i32)> {
        match self {
            Self::Integer { bits, .. } => Some(((1_u128 << bits).ilog10() as i32 + 1, 0)),
            Self::Decimal { precision, scale } => Some(((precision - scale).into(), scale.into())),
            _ => None,
        }
    }
}

impl fmt::Display for ColumnType {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self, NAMES.iter().find(|(_, kind)| kind == self)) {
            (_, Some((names, _))) => out.write_str(names[0]),
            (Self::Decimal { precision, scale }, _) => write!(out, "decimal({precision},{scale})"),
            (Self::Member, _) => out.write_str("json"),
            _ => out.write_str("null"),
        }
    }
}

/// A column of a table. Any of its values may be null.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Column {
    pub(crate) name: String,
    pub(crate) kind: ColumnType,
    /// What a column of [`ColumnType::Json`] is in Parquet, if it is no text there.
    pub(crate) nested: Option<Nested>,
    /// Set if such a column is a decimal there, with more digits than [`ColumnType::Decimal`] holds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) wide_decimal_scale: Option<usize>,
    /// Set if a column of [`ColumnType::BIGINT`] counts time, in the unit that has so many digits behind the second.
    /// Parquet has no such type, so only Arrow's schema in a file says it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) duration_digits: Option<u8>,
}

/// The parts of a nested column.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Nested {
    Struct(Vec<Column>),
    List(Box<Column>),
    /// Its keys and its values.
    Map(Box<[Column; 2]>),
}

impl Nested {
    /// The columns within it.
    pub(crate) fn parts(&self) -> &[Column] {
        match self {
            Self::Struct(members) => members,
            Self::List(item) => std::slice::from_ref(item),
            Self::Map(pair) => &pair[..],
        }
    }
}

impl Column {
    pub(crate) fn new(name: impl Into<String>, kind: ColumnType) -> Self {
        Self {
            name: name.into(),
            kind,
            nested: None,
            wide_decimal_scale: None,
            duration_digits: None,
        }
    }

    /// Whether it is a duration, or has one within it.
    pub(crate) fn has_durations(&self) -> bool {
        let parts = self.nested.as_ref().map_or(&[][..], Nested::parts);
        self.duration_digits.is_some() || parts.iter().any(Self::has_durations)
    }

    /// See [`position_of`].
    pub(crate) fn position(columns: &[Self], name: &str) -> Option<usize> {
        position_of(columns.iter().map(|column| &column.name), name)
    }

    /// Widens some columns for those of the same names among `more`, and perhaps adds the others.
    pub(crate) fn unite(all: &mut Vec<Self>, more: &[Self], adds: bool) {
        for (index, column) in more.iter().enumerate() {
            // A file may itself have two names that differ only in case.
            let is_same = |at: &usize| Self::position(more, &all[*at].name) == Some(index);
            match Self::position(all, &column.name).filter(is_same) {
                Some(at) => all[at].widen(column),
                None => all.extend(adds.then(|| column.clone())),
            }
        }
    }

    /// Gives it a type that also holds the values of another column. Text holds any.
    pub(crate) fn widen(&mut self, other: &Self) {
        match (&mut self.nested, &other.nested) {
            (Some(Nested::Struct(all)), Some(Nested::Struct(more))) => Self::unite(all, more, true),
            (Some(Nested::List(item)), Some(Nested::List(other))) => item.widen(other),
            (Some(Nested::Map(pair)), Some(Nested::Map(other))) => {
                pair[0].widen(&other[0]);
                pair[1].widen(&other[1]);
            }
            _ if other.kind == ColumnType::Null => {}
            _ if self.kind == ColumnType::Null => {
                *self = Self { name: self.name.clone(), ..other.clone() };
            }
            _ => {
                let scales = self.wide_decimal_scale.zip(other.wide_decimal_scale);
                self.wide_decimal_scale = scales.map(|(own, other)| own.max(other));
                let units = self.duration_digits.zip(other.duration_digits);
                self.duration_digits = units.map(|(own, other)| own.max(other));
                self.nested = None;
                self.kind = self.kind.widened(other.kind).unwrap_or(ColumnType::String);
            }
        }
    }

    /// The columns of `NAME[:TYPE],…`.
    pub(crate) fn list(text: &str) -> Result<Vec<Self>, String> {
        let mut is_in_type = false;
        let ends_column = |character| {
            is_in_type = character == '(' || (is_in_type && character != ')');
            character == ',' && !is_in_type
        };
        text.split(ends_column).map(Self::parse).collect()
    }

    fn parse(text: &str) -> Result<Self, String> {
        let (name, type_name) = text.rsplit_once(':').unwrap_or((text, "string"));
        match ColumnType::named(type_name.trim()) {
            Some(kind) if !name.trim().is_empty() => Ok(Self::new(name.trim(), kind)),
            _ => Err(format!(
                "{text:?} is not a column; write NAME:TYPE with string, boolean, int, bigint, float, double, \
                 decimal(P,S), date, time, timestamp, timestamp_ntz, uuid, json or binary"
            )),
        }
    }
}

/// Where a name is among those of a table: as it is written, or else the only one that differs from it in case and
/// blanks alone.
pub(crate) fn position_of<'a>(
    names: impl IntoIterator<Item = &'a String, IntoIter: Clone>,
    wanted: &str,
) -> Option<usize> {
    let names = names.into_iter();
    if let Some(exact) = names.clone().position(|name| name == wanted) {
        return Some(exact);
    }
    let mut similar = names.enumerate().filter(|(_, name)| are_similar(name, wanted));
    let (position, _) = similar.next()?;
    similar.next().is_none().then_some(position)
}

/// Whether two names are as alike as ` Order ID` and `order_id`.
pub(crate) fn are_similar(one: &str, other: &str) -> bool {
    fn folded(name: &str) -> impl Iterator<Item = char> {
        let lower = name.trim().chars().flat_map(char::to_lowercase);
        lower.map(|character| if character.is_whitespace() { '_' } else { character })
    }
    folded(one).eq(folded(other))
}
