//! `wasi:sockets/ip-name-lookup`. A service connects nowhere, so it needs only the names at which it may listen.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use super::sockets::{error, refuse};
use super::{Function, Returned, create};
use crate::abi::{Arguments, Value};
use crate::wasi::conditions::Condition;
use crate::wasi::resources::Resource;
use crate::wasi::system::System;

pub(super) fn find(name: &str) -> Option<Function> {
    Some(match name.trim_start_matches("[method]resolve-address-stream.") {
        "resolve-addresses" => resolve,
        "resolve-next-address" => next_address,
        "subscribe" => |system, _| create(system, Resource::Pollable(Condition::Always)),
        _ => return None,
    })
}

fn resolve(system: &mut System, arguments: &Arguments) -> Returned {
    if system.outside.version2.is_none() {
        return refuse(system, "looking up a host's name");
    }
    let name = String::from_utf8_lossy(arguments[1].bytes()?).to_ascii_lowercase();
    let Some(addresses) = addresses_of(&name) else {
        system.log(&format!(
            "the name {name:?} cannot be looked up in a service; listen at localhost or 0.0.0.0, and call others through wasi:http"
        ));
        return error("name-unresolvable");
    };
    create(system, Resource::Addresses(addresses)).map(Value::ok)
}

/// A literal address, or those of `localhost` (RFC 6761, section 6.3).
fn addresses_of(name: &str) -> Option<Vec<IpAddr>> {
    if name.trim_end_matches('.').rsplit('.').next() == Some("localhost") {
        return Some(vec![Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()]);
    }
    let literal = name.trim_matches(['[', ']']).parse::<IpAddr>().ok()?;
    Some(vec![literal.to_canonical()])
}

fn next_address(system: &mut System, arguments: &Arguments) -> Returned {
    let addresses = resource!(system, arguments[0], Resource::Addresses(addresses) => addresses);
    if addresses.is_empty() {
        return Ok(Value::ok(Value::none()));
    }
    Ok(Value::ok(Value::some(match addresses.remove(0) {
        IpAddr::V4(address) => Value::named_with("ipv4", Value::list(address.octets())),
        IpAddr::V6(address) => Value::named_with("ipv6", Value::list(address.segments())),
    })))
}
