//! Writes results into core values and the program's memory.

use onefold_pair::Fault;
use wasmtime::Result;

use super::types::{Case, Shape, Signature, Type};
use super::value::{Value, mismatch};
use crate::memory::Memory;

/// A program that takes a result.
pub(crate) trait Allocator {
    /// Its memory, which may have grown since the last call.
    fn memory(&mut self) -> Memory<'_>;

    /// Calls its `realloc` for new bytes, and returns their address.
    fn allocate(&mut self, bytes: usize, alignment: usize) -> Result<usize>;
}

/// Passes on a result. Returns the core result, or 0 if there is none. `flat` has the core parameters.
pub(crate) fn lower_result(
    signature: &Signature,
    value: &Value,
    flat: &[u64],
    program: &mut dyn Allocator,
) -> Result<u64> {
    let Some(ty) = &signature.result else { return Ok(0) };
    if signature.returns_in_memory() {
        store(ty, value, flat[flat.len() - 1] as usize, program)?;
        return Ok(0);
    }
    match &ty.shape {
        Shape::Variant(cases) => Ok(case(cases, value)?.0 as u64),
        _ => Ok(value.integer()?),
    }
}

fn store(ty: &Type, value: &Value, address: usize, program: &mut dyn Allocator) -> Result<()> {
    match &ty.shape {
        Shape::Integer => program.memory().store(address, ty.size, value.integer()?)?,
        Shape::Bytes => {
            let bytes = value.bytes()?;
            let start = program.allocate(bytes.len(), 1)?;
            program.memory().slice(start, bytes.len())?.copy_from_slice(bytes);
            store_slice(address, start, bytes.len(), program.memory())?;
        }
        Shape::List(element) => {
            let values = value.elements()?;
            let start = program.allocate(values.len() * element.size, element.alignment)?;
            for (index, value) in values.iter().enumerate() {
                store(element, value, start + index * element.size, program)?;
            }
            store_slice(address, start, values.len(), program.memory())?;
        }
        Shape::Record(fields) => {
            for (index, (offset, field)) in fields.iter().enumerate() {
                store(field, value.field(index)?, address + offset, program)?;
            }
        }
        Shape::Variant(cases) => {
            let (number, value) = case(cases, value)?;
            program.memory().store(address, 1, number as u64)?;
            if let Some(payload) = &cases[number].payload {
                store(payload, value, address + ty.alignment, program)?;
            }
        }
    }
    Ok(())
}

fn store_slice(
    address: usize,
    start: usize,
    length: usize,
    mut memory: Memory<'_>,
) -> Result<(), Fault> {
    memory.store(address, 4, start as u64)?;
    memory.store(address + 4, 4, length as u64)
}

/// The number of a value's case, and its payload.
fn case<'a>(cases: &[Case], value: &'a Value) -> Result<(usize, &'a Value), Fault> {
    match value {
        Value::Case(number, payload) if *number < cases.len() => Ok((*number, payload)),
        Value::Named(name, payload) => {
            let number = cases.iter().position(|case| case.name == *name);
            Ok((number.ok_or_else(mismatch)?, payload))
        }
        _ => Err(mismatch()),
    }
}
