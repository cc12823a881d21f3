//! The resource `fields`: headers and trailers.

use std::slice;

use onefold_pair::Fault;

use crate::abi::{Arguments, Value};
use crate::limits::HEADER_BYTES_MAX;
use crate::wasi::messages::{Headers, is_forbidden, is_token};
use crate::wasi::preview2::{Function, Returned, create};
use crate::wasi::resources::Resource;
use crate::wasi::system::System;

pub(super) fn find(name: &str) -> Option<Function> {
    Some(match name {
        "[constructor]fields" => |system, _| create_mutable(system, Headers::default()),
        "fields.from-list" => from_list,
        "fields.clone" => |system, arguments| {
            let headers = headers(system, arguments)?.clone();
            create_mutable(system, headers)
        },
        "fields.entries" => |system, arguments| {
            let entries = headers(system, arguments)?.entries().iter();
            Ok(Value::list(entries.map(|(name, value)| {
                Value::List(vec![name.as_str().into(), value.clone().into()])
            })))
        },
        "fields.get" => |system, arguments| {
            Ok(Value::list(headers(system, arguments)?.values(arguments[1].text()?).cloned()))
        },
        "fields.has" => |system, arguments| {
            Ok(headers(system, arguments)?.values(arguments[1].text()?).next().is_some().into())
        },
        "fields.set" => {
            |system, arguments| change(system, arguments, Earlier::Delete, arguments[2].elements()?)
        }
        "fields.delete" => |system, arguments| change(system, arguments, Earlier::Delete, &[]),
        "fields.append" => |system, arguments| {
            change(system, arguments, Earlier::Keep, slice::from_ref(&arguments[2]))
        },
        _ => return None,
    })
}

fn create_mutable(system: &mut System, headers: Headers) -> Returned {
    create(system, Resource::Fields { headers, is_mutable: true })
}

fn headers<'a>(system: &'a mut System, arguments: &Arguments) -> Result<&'a mut Headers, Fault> {
    let headers = resource!(system, arguments[0], Resource::Fields { headers, .. } => headers);
    system.step.work += headers.bytes() as u64;
    Ok(headers)
}

/// The `header-error` of a header, if it has one. A value with a line end would make headers of users' text.
fn refusal(name: &str, values: &[Value]) -> Result<Option<Value>, Fault> {
    let mut is_valid = is_token(name);
    for value in values {
        is_valid &= value.bytes()?.iter().all(|byte| *byte == b'\t' || !byte.is_ascii_control());
    }
    if !is_valid {
        return Ok(Some(Value::named("invalid-syntax")));
    }
    Ok(is_forbidden(name).then(|| Value::named("forbidden")))
}

fn append(headers: &mut Headers, name: &str, value: &Value) -> Result<(), Fault> {
    headers.append(name.to_owned(), value.bytes()?.clone());
    if headers.bytes() > HEADER_BYTES_MAX {
        return Err(Fault::new(format_args!(
            "it made more than {} KiB of headers",
            HEADER_BYTES_MAX >> 10
        )));
    }
    Ok(())
}

fn from_list(system: &mut System, arguments: &Arguments) -> Returned {
    let mut headers = Headers::default();
    for entry in arguments[0].elements()? {
        let name = entry.field(0)?.text()?;
        let value = entry.field(1)?;
        if let Some(error) = refusal(name, slice::from_ref(value))? {
            return Ok(Value::error(error));
        }
        append(&mut headers, name, value)?;
    }
    create_mutable(system, headers).map(Value::ok)
}

/// What becomes of the values that a header has.
#[derive(PartialEq, Eq)]
enum Earlier {
    Keep,
    Delete,
}

fn change(
    system: &mut System,
    arguments: &Arguments,
    earlier: Earlier,
    values: &[Value],
) -> Returned {
    let name = arguments[1].text()?;
    if let Some(error) = refusal(name, values)? {
        return Ok(Value::error(error));
    }
    if !resource!(system, arguments[0], Resource::Fields { is_mutable, .. } => *is_mutable) {
        return Ok(Value::error(Value::named("immutable")));
    }
    let headers = headers(system, arguments)?;
    if earlier == Earlier::Delete {
        headers.delete(name);
    }
    let before = headers.bytes();
    for value in values {
        append(headers, name, value)?;
    }
    let added = headers.bytes() - before;
    system.charge(added)?;
    Ok(Value::ok(()))
}
