// Written by generate.py from release 0.3.0. Never edit it: mend what broke it.
#![cfg_attr(rustfmt, rustfmt::skip)]
#![allow(warnings, clippy::all)]
use onefold_service as service;
// A pointer, since a reference to a box would pass for one to its content.
fn is<T: ?Sized>(_: *const T) {}
fn sendable<F: Future + Send>(future: F) -> F { future }


