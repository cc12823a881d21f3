//! What a program reads and sets of requests, responses and the options of a request.

use onefold_pair::Fault;
use onefold_pair::process::CallTimeouts;

use crate::abi::{Arguments, Value};
use crate::limits::HEADER_BYTES_MAX;
use crate::wasi::clock::NS_PER_MS;
use crate::wasi::messages::{Head, is_token};
use crate::wasi::preview2::{Function, Returned, create};
use crate::wasi::resources::Resource;
use crate::wasi::system::System;

/// The cases of `method` and `scheme` before `other`.
const METHODS: [&str; 9] =
    ["GET", "HEAD", "POST", "PUT", "DELETE", "CONNECT", "OPTIONS", "TRACE", "PATCH"];
const SCHEMES: [&str; 2] = ["http", "https"];

pub(super) fn find(name: &str) -> Option<Function> {
    Some(match name.trim_start_matches("incoming-").trim_start_matches("outgoing-") {
        "[constructor]outgoing-request" | "[constructor]outgoing-response" => {
            |system, arguments| {
                let headers = owned_resource!(system, arguments[0], Resource::Fields { headers, .. } => headers);
                create(system, Resource::Outgoing { head: Head::new(headers).into(), body: None })
            }
        }
        "request.headers" | "response.headers" => |system, arguments| {
            let headers = head(system, arguments)?.headers.clone();
            create(system, Resource::Fields { headers, is_mutable: false })
        },
        "request.method" => {
            |system, arguments| Ok(to_case(&METHODS, &head(system, arguments)?.method))
        }
        "request.scheme" => |system, arguments| {
            Ok(head(system, arguments)?
                .scheme
                .as_ref()
                .map(|scheme| to_case(&SCHEMES, scheme))
                .into())
        },
        "request.authority" => {
            |system, arguments| Ok(head(system, arguments)?.authority.as_deref().into())
        }
        "request.path-with-query" => {
            |system, arguments| Ok(head(system, arguments)?.path_with_query.as_deref().into())
        }
        "response.status" | "response.status-code" => {
            |system, arguments| Ok(head(system, arguments)?.status.into())
        }
        "request.set-method" => set_method,
        "request.set-scheme" => |system, arguments| {
            let scheme =
                arguments[1].option()?.map(|scheme| from_case(&SCHEMES, scheme)).transpose()?;
            set_url_part(system, arguments, scheme, ":/\\?#@", |head| &mut head.scheme)
        },
        "request.set-authority" => |system, arguments| {
            let authority = arguments[1].option()?.map(Value::text).transpose()?;
            set_url_part(system, arguments, authority, "/\\?#", |head| &mut head.authority)
        },
        "request.set-path-with-query" => |system, arguments| {
            let path = arguments[1].option()?.map(Value::text).transpose()?;
            set_url_part(system, arguments, path, "", |head| &mut head.path_with_query)
        },
        "response.set-status-code" => |system, arguments| {
            let status @ 100..=999 = arguments[1].integer()? else { return Ok(Value::error(())) };
            head(system, arguments)?.status = status as u16;
            Ok(Value::ok(()))
        },

        "[constructor]request-options" => {
            |system, _| create(system, Resource::RequestOptions(CallTimeouts::default()))
        }
        "request-options.connect-timeout" => {
            |system, arguments| Ok(duration(timeouts(system, arguments)?.connect_ms))
        }
        "request-options.first-byte-timeout" => {
            |system, arguments| Ok(duration(timeouts(system, arguments)?.first_byte_ms))
        }
        "request-options.between-bytes-timeout" => {
            |system, arguments| Ok(duration(timeouts(system, arguments)?.between_bytes_ms))
        }
        "request-options.set-connect-timeout" => |system, arguments| {
            set_timeout(&mut timeouts(system, arguments)?.connect_ms, &arguments[1])
        },
        "request-options.set-first-byte-timeout" => |system, arguments| {
            set_timeout(&mut timeouts(system, arguments)?.first_byte_ms, &arguments[1])
        },
        "request-options.set-between-bytes-timeout" => |system, arguments| {
            set_timeout(&mut timeouts(system, arguments)?.between_bytes_ms, &arguments[1])
        },
        _ => return None,
    })
}

fn head<'a>(system: &'a mut System, arguments: &Arguments) -> Result<&'a mut Head, Fault> {
    Ok(
        resource!(system, arguments[0], Resource::Incoming { head, .. } | Resource::Outgoing { head, .. } => head),
    )
}

fn to_case(known: &[&str], text: &str) -> Value {
    let number = known.iter().position(|case| *case == text);
    Value::Case(number.unwrap_or(known.len()), Box::new(text.into()))
}

fn from_case<'a>(known: &[&'static str], value: &'a Value) -> Result<&'a str, Fault> {
    let (number, other) = value.case()?;
    known.get(number).map_or_else(|| other.text(), |case| Ok(case))
}

fn set_method(system: &mut System, arguments: &Arguments) -> Returned {
    let method = from_case(&METHODS, &arguments[1])?;
    if !is_token(method) || method.len() > HEADER_BYTES_MAX {
        return Ok(Value::error(()));
    }
    system.charge(method.len())?;
    method.clone_into(&mut head(system, arguments)?.method);
    Ok(Value::ok(()))
}

/// Sets a part of a URL, unless it has one of the delimiters that would end it.
fn set_url_part(
    system: &mut System,
    arguments: &Arguments,
    part: Option<&str>,
    delimiters: &str,
    field: fn(&mut Head) -> &mut Option<String>,
) -> Returned {
    let text = part.unwrap_or_default();
    let is_refused =
        |letter: char| letter == ' ' || letter.is_ascii_control() || delimiters.contains(letter);
    if text.len() > HEADER_BYTES_MAX || text.contains(is_refused) {
        return Ok(Value::error(()));
    }
    system.charge(text.len())?;
    *field(head(system, arguments)?) = part.map(str::to_owned);
    Ok(Value::ok(()))
}

fn timeouts<'a>(
    system: &'a mut System,
    arguments: &Arguments,
) -> Result<&'a mut CallTimeouts, Fault> {
    Ok(resource!(system, arguments[0], Resource::RequestOptions(timeouts) => timeouts))
}

fn duration(timeout_ms: Option<u64>) -> Value {
    timeout_ms.map(|ms| ms.saturating_mul(NS_PER_MS)).into()
}

fn set_timeout(timeout_ms: &mut Option<u64>, duration: &Value) -> Returned {
    let duration_ns = duration.option()?.map(Value::integer).transpose()?;
    *timeout_ms = duration_ns.map(|ns| ns.div_ceil(NS_PER_MS));
    Ok(Value::ok(()))
}
