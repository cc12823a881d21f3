//! The library as the author of a service meets it.

mod events;
mod page;
mod redis;
