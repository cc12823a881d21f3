//! Machine code as bytes, behind a hash of it and of the WebAssembly that it was compiled from.

use sha2::{Digest, Sha256};
use wasmtime::{Engine, Module};

/// A SHA-256.
pub(crate) type Hash = [u8; 32];

fn hash(source: &Hash, code: &[u8]) -> Hash {
    Sha256::new().chain_update(source).chain_update(code).finalize().into()
}

/// A compiled module as bytes.
pub(crate) fn pack(module: &Module, source: &Hash) -> wasmtime::Result<Vec<u8>> {
    let code = module.serialize()?;
    Ok([&hash(source, &code)[..], &code].concat())
}

/// What [`pack`] made of the same source, if nothing happened to it.
pub(crate) fn unpack(engine: &Engine, bytes: &[u8], source: &Hash) -> Option<Module> {
    let (expected, code) = bytes.split_first_chunk()?;
    if hash(source, code) != *expected {
        return None;
    }
    // SAFETY: the hash says that this is undamaged output of `serialize`, and `Engine::load` takes it only
    // from places where nobody can forge one who may not do all that this process may. wasmtime refuses
    // what another version of it made, or for another processor.
    unsafe { Module::deserialize(engine, code) }.ok()
}
