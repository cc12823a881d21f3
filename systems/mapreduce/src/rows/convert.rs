//! A column as one of another type.

use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use arrow_array::{Array, ArrayRef};

use super::nested::Parts;
use super::parse::misfit;
use super::print::append_text;
use super::values::{Value, Values};
use crate::api::{Column, ColumnType};

/// Converts by way of each value's text, and fails for the first one that would change.
pub(crate) fn convert(array: &ArrayRef, from: &Column, to: &Column) -> Result<ArrayRef, String> {
    let array = &in_units_of(array, from, to)?;
    if from.kind == to.kind && from.nested == to.nested {
        return Ok(array.clone());
    }
    let is_double = to.kind == ColumnType::Double;
    if is_double && from.kind == ColumnType::Float {
        return Ok(Values::of_array(to.kind, array).to_array());
    }
    let source = Values::of_column(from, array)?;
    if from.nested.is_some() && to.kind == ColumnType::Json {
        check_not_rounded(array, from, to)?;
        return Ok(source.to_array());
    }
    let may_round = may_round(from, to);
    let mut target = Values::new(to.kind);
    let mut text = Vec::new();
    for row in 0..array.len() {
        let value = source.get(row);
        if value == Value::Null {
            target.push(value);
            continue;
        }
        text.clear();
        append_text(source.kind(), value, &mut text)?;
        if (may_round && !is_exact_as_double(&text)) || target.push_text(&text).is_none() {
            let misfit = misfit(to, &text);
            return Err(format!("{misfit}; name a type that holds it with --column-types"));
        }
    }
    Ok(target.to_array())
}

/// Converts the durations within an array to the units of `to`, where those are finer.
fn in_units_of(array: &ArrayRef, from: &Column, to: &Column) -> Result<ArrayRef, String> {
    if let (Some(digits), Some(more)) = (from.duration_digits, to.duration_digits)
        && digits < more
    {
        return in_finer_unit(array, more - digits, to);
    }
    let nested = from.nested.as_ref().zip(to.nested.as_ref()).filter(|_| from.has_durations());
    let (Some((source, target)), Some(mut parts)) = (nested, Parts::of(array)) else {
        return Ok(array.clone());
    };
    for (part, array) in source.parts().iter().zip(&mut parts.arrays) {
        if let Some(at) = Column::position(target.parts(), &part.name) {
            *array = in_units_of(array, part, &target.parts()[at])?;
        }
    }
    parts.assemble(source).map_err(|error| error.to_string())
}

fn in_finer_unit(durations: &ArrayRef, digits: u8, to: &Column) -> Result<ArrayRef, String> {
    let factor = 10_i64.pow(digits.into());
    let scale = |count: i64| count.checked_mul(factor).ok_or(());
    let scaled = durations.as_primitive::<Int64Type>().try_unary::<_, Int64Type, _>(scale);
    let Ok(scaled) = scaled else {
        return Err(format!("a duration of {:?} is too long for the unit of other files", to.name));
    };
    Ok(Arc::new(scaled))
}

fn may_round(from: &Column, to: &Column) -> bool {
    matches!((from.kind, to.kind), (ColumnType::Integer { bits: 64, .. }, ColumnType::Double))
}

/// Looks at the integers within a nested column. Whoever reads its JSON as doubles would round them.
fn check_not_rounded(array: &ArrayRef, from: &Column, to: &Column) -> Result<(), String> {
    if may_round(from, to) {
        return convert(array, from, to).map(drop);
    }
    let (Some(source), Some(target), Some(parts)) = (&from.nested, &to.nested, Parts::of(array))
    else {
        return Ok(());
    };
    for (part, array) in source.parts().iter().zip(&parts.arrays) {
        if let Some(at) = Column::position(target.parts(), &part.name) {
            check_not_rounded(array, part, &target.parts()[at])?;
        }
    }
    Ok(())
}

fn is_exact_as_double(integer: &[u8]) -> bool {
    String::from_utf8_lossy(integer)
        .parse()
        .is_ok_and(|number: i128| number as f64 as i128 == number)
}
