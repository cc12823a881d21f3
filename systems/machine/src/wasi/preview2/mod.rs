//! WASI 0.2 for components. Each file has the functions of one package, by their names in WIT.

/// The parts of the resource whose handle is `$handle`, if it fits the pattern.
macro_rules! resource {
    ($system:expr, $handle:expr, $pattern:pat => $parts:expr) => {
        match $system.handles.resources.get_mut(&$handle.handle()?) {
            Some($pattern) => $parts,
            _ => return Err($crate::wasi::preview2::invalid_handle().into()),
        }
    };
}

/// Like `resource!`, for a handle that the program gives away.
macro_rules! owned_resource {
    ($system:expr, $handle:expr, $pattern:pat => $parts:expr) => {
        match $system.handles.resources.remove(&$handle.handle()?) {
            Some($pattern) => $parts,
            _ => return Err($crate::wasi::preview2::invalid_handle().into()),
        }
    };
}

mod cli;
mod filesystem;
mod http;
mod io;
mod names;
mod onefold;
mod sockets;

use onefold_pair::Fault;

pub(crate) use self::onefold::REQUEST_STATE;
use super::Binding;
use super::bodies::BodyState;
use super::channels::Peer;
use super::resources::{Resource, SocketState};
use super::system::{Interrupt, System};
use crate::abi::{Arguments, Value};

pub(crate) type Returned = Result<Value, Interrupt>;
pub(crate) type Function = fn(&mut System, &Arguments) -> Returned;

/// Why a stream takes or gives nothing.
enum StreamError {
    Closed,
    /// With what becomes the resource `error` of `wasi:io`.
    Failed(Resource),
}

/// The function `name` of an interface without its version, such as `wasi:io/poll`. `None` if the package is not
/// Onefold's, or one of WASI's worlds `command` and `proxy`. An unknown function of those worlds links, and fails when
/// it is called.
pub(crate) fn find(interface: &str, name: &str) -> Option<Binding<Function>> {
    if interface == "onefold:service/host" {
        return onefold::find(name).map(|function| Binding { function, may_suspend: false });
    }
    let (package, interface) = interface.strip_prefix("wasi:")?.split_once('/')?;
    let function = match package {
        "cli" | "clocks" | "random" => cli::find(interface, name),
        "filesystem" => filesystem::find(name),
        "http" => http::find(name),
        "io" => io::find(name),
        "sockets" if interface == "ip-name-lookup" => names::find(name),
        "sockets" => sockets::find(name),
        _ => return None,
    };
    // Beside what blocks, all that a program may call in a long loop, so that others get their turn.
    let may_suspend = package == "io"
        || matches!(
            name,
            "[method]descriptor.read"
                | "[method]descriptor.write"
                | "[method]tcp-socket.accept"
                | "[method]future-incoming-response.get"
        );
    Some(Binding { function: function.unwrap_or(unsupported), may_suspend })
}

fn unsupported(_: &mut System, _: &Arguments) -> Returned {
    Err(Fault::new("it called a function that services do not have").into())
}

fn invalid_handle() -> Fault {
    Fault::new("it passed a handle that is not valid, or no longer")
}

/// The handle of a new resource.
fn create(system: &mut System, resource: Resource) -> Returned {
    Ok(system.insert(resource)?.into())
}

/// `resource.drop`, for all types. A handle that was reclaimed may be dropped too.
pub(crate) fn drop_resource(system: &mut System, arguments: &Arguments) -> Returned {
    let handle = arguments[0].handle()?;
    let Some(resource) = system.handles.resources.remove(&handle) else { return Ok(Value::Unit) };
    match resource {
        Resource::File(file) => filesystem::close(system, file),
        Resource::Socket(socket) => {
            system.handles.listeners.remove(&handle);
            if let SocketState::Connected(number, _) = socket.state {
                system.close(Peer::Client(number));
            }
        }
        Resource::Incoming { body: Some(peer), .. }
        | Resource::IncomingBody { peer, .. }
        | Resource::FutureTrailers { peer, .. } => match peer {
            Peer::Client(_) => system.outside.channels.discard(peer),
            Peer::Call(call) => system.cancel_call(call),
        },
        Resource::FutureResponse { call, is_taken: false } => system.cancel_call(call),
        Resource::Outgoing { body: Some(body), .. } => system.handles.bodies.remove(body),
        Resource::OutgoingBody { body, .. } => {
            system.handles.bodies.end(body, BodyState::Aborted);
        }
        _ => {}
    }
    Ok(Value::Unit)
}
