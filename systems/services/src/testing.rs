//! Fixtures for unit tests.
#![allow(clippy::unwrap_used)]

use std::sync::Arc;

use bytes::Bytes;
use onefold_pair::limits::CHUNK_BYTES;
use onefold_pair::{
    Base, Chunk, Event, Fault, Host, Image, Mode, ModuleId, Modules, Program, Service,
};
use onefold_types::Timestamp;
use onefold_types::service::Protocol;

use crate::store::Deployment;

/// A program with three chunks of memory, the second of which has only zeros.
struct Still;

impl Program for Still {
    fn handle(&mut self, _: Event<'_>, _: &mut dyn Host) -> Result<(), Fault> {
        Ok(())
    }

    fn save(&mut self, _: &mut dyn Host) -> Result<Bytes, Fault> {
        Ok(Bytes::new())
    }

    fn load(&mut self, _: &[u8], _: &mut dyn Host) -> Result<(), Fault> {
        Ok(())
    }

    fn image(&mut self) -> Image {
        let chunk = |byte: u8| Some(Arc::new(Chunk::new(&vec![byte; CHUNK_BYTES])));
        Image { chunks: vec![chunk(7), None, chunk(9)], rest: Bytes::from_static(b"globals") }
    }

    fn restore(&mut self, _: &Image) -> Result<(), Fault> {
        Ok(())
    }
}

struct Only;

impl Modules for Only {
    fn make(&mut self, _: ModuleId) -> Result<Box<dyn Program + Send>, Fault> {
        Ok(Box::new(Still))
    }
}

/// The state of a service that has not begun.
pub(crate) fn base() -> Base {
    Service::new(Only, ModuleId([1; 32]), [2; 32]).unwrap().base().clone()
}

/// A service of this name.
pub(crate) fn deployment(name: &str) -> Deployment {
    Deployment {
        name: name.to_owned(),
        token: 5,
        port: 7100,
        mode: Mode::Pair,
        protocol: Protocol::Any,
        module: ModuleId([1; 32]),
        memory_bytes_max: None,
        deployed: Timestamp(0),
        problem: None,
    }
}
