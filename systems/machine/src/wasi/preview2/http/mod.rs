//! `wasi:http`: the interfaces `types` and `outgoing-handler`.

mod exchange;
mod fields;
mod heads;

use super::Function;

pub(super) fn find(name: &str) -> Option<Function> {
    let name = name.trim_start_matches("[method]").trim_start_matches("[static]");
    fields::find(name).or_else(|| heads::find(name)).or_else(|| exchange::find(name))
}
