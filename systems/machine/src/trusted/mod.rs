//! All unsafe code of the crate. Each block states why it is sound.
//!
//! | module | what it does | why it has to |
//! | --- | --- | --- |
//! | `memory` | maps memory, and asks the kernel which pages changed | an image copies only those |
//! | `loan` | lends a program what lives for one event | wasmtime keeps nothing that it does not own |
//! | `code` | runs machine code that was compiled earlier | compiling a large module takes many seconds |

#![allow(unsafe_code)]

pub(crate) mod code;
pub(crate) mod loan;
pub(crate) mod memory;
