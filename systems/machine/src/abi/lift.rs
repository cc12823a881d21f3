//! Reads arguments from core values and the program's memory.

use bytes::Bytes;
use onefold_pair::Fault;

use super::types::{Case, Shape, Signature, Type};
use super::value::{Arguments, Value};
use crate::limits::ARGUMENT_BYTES_MAX;
use crate::memory::Memory;

/// The arguments of a call, and how many bytes were copied for them. `flat` has the signature's core parameters.
pub(crate) fn lift_arguments(
    signature: &Signature,
    mut flat: &[u64],
    memory: Memory<'_>,
) -> Result<(Arguments, usize), Fault> {
    let mut lifter = Lifter { memory, bytes: 0 };
    let values = signature.parameters.iter().map(|parameter| lifter.lift(parameter, &mut flat));
    let values = values.collect::<Result<_, _>>()?;
    Ok((Arguments(values), lifter.bytes))
}

struct Lifter<'a> {
    memory: Memory<'a>,
    /// Counted, since many elements of a list can point at the same bytes.
    bytes: usize,
}

impl Lifter<'_> {
    fn lift(&mut self, ty: &Type, flat: &mut &[u64]) -> Result<Value, Fault> {
        let (mut own, rest) = flat.split_at(ty.flat.len());
        *flat = rest;
        // A variant's core values can be wider than those of its case.
        let narrow = |value: u64| value as u32 as usize;
        match &ty.shape {
            Shape::Integer => Ok(Value::Integer(own[0] & (u64::MAX >> (64 - 8 * ty.size)))),
            Shape::Bytes | Shape::List(_) => self.load_slice(ty, narrow(own[0]), narrow(own[1])),
            Shape::Record(fields) => {
                let values = fields.iter().map(|(_, field)| self.lift(field, &mut own));
                Ok(Value::List(values.collect::<Result<_, _>>()?))
            }
            Shape::Variant(cases) => {
                case(cases, narrow(own[0]), |payload| self.lift(payload, &mut &own[1..]))
            }
        }
    }

    fn load(&mut self, ty: &Type, address: usize) -> Result<Value, Fault> {
        self.count(size_of::<Value>())?;
        match &ty.shape {
            Shape::Integer => Ok(Value::Integer(self.memory.load(address, ty.size)?)),
            Shape::Bytes | Shape::List(_) => {
                let start = self.memory.load(address, 4)?;
                let length = self.memory.load(address + 4, 4)?;
                self.load_slice(ty, start as usize, length as usize)
            }
            Shape::Record(fields) => {
                let values =
                    fields.iter().map(|(offset, field)| self.load(field, address + offset));
                Ok(Value::List(values.collect::<Result<_, _>>()?))
            }
            Shape::Variant(cases) => {
                let number = self.memory.load(address, 1)?;
                case(cases, number as usize, |payload| self.load(payload, address + ty.alignment))
            }
        }
    }

    fn load_slice(&mut self, ty: &Type, start: usize, length: usize) -> Result<Value, Fault> {
        let Shape::List(element) = &ty.shape else {
            self.count(length)?;
            return Ok(Value::Bytes(Bytes::copy_from_slice(self.memory.slice(start, length)?)));
        };
        let values = (0..length).map(|index| self.load(element, start + index * element.size));
        Ok(Value::List(values.collect::<Result<_, _>>()?))
    }

    fn count(&mut self, bytes: usize) -> Result<(), Fault> {
        self.bytes += bytes;
        if self.bytes > ARGUMENT_BYTES_MAX {
            let most = ARGUMENT_BYTES_MAX >> 20;
            return Err(Fault::new(format_args!(
                "it passed more than {most} MiB at once; divide it"
            )));
        }
        Ok(())
    }
}

fn case(
    cases: &[Case],
    number: usize,
    read: impl FnOnce(&Type) -> Result<Value, Fault>,
) -> Result<Value, Fault> {
    let unknown = || Fault::new(format_args!("it passed case {number} of {} cases", cases.len()));
    let case = cases.get(number).ok_or_else(unknown)?;
    let payload = case.payload.as_ref().map_or(Ok(Value::Unit), read)?;
    Ok(Value::Case(number, Box::new(payload)))
}
