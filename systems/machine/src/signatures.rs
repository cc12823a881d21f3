//! The types of imports, for refusals that name them.

use std::collections::HashMap;
use std::fmt::Display;

use wasmtime::{Extern, Linker, Store};

/// The functions that a program can import, with their types as text.
pub(crate) struct Signatures(HashMap<(String, String), String>);

impl Signatures {
    pub(crate) fn get(&self, module: &str, name: &str) -> Option<&String> {
        self.0.get(&(module.to_string(), name.to_string()))
    }

    /// The signatures of the functions that a linker defines.
    pub(crate) fn of<T: 'static>(linker: &Linker<T>, mut store: Store<T>) -> Self {
        let functions: Vec<_> = linker.iter(&mut store).collect();
        let functions = functions.into_iter().filter_map(|(module, name, it)| {
            let Extern::Func(function) = it else { return None };
            let ty = function.ty(&store);
            let signature = signature(ty.params(), ty.results());
            Some(((module.to_string(), name.to_string()), signature))
        });
        Self(functions.collect())
    }
}

/// A function's type as text.
pub(crate) fn signature(
    parameters: impl IntoIterator<Item = impl Display>,
    results: impl IntoIterator<Item = impl Display>,
) -> String {
    let list = |types: Vec<String>| types.join(", ");
    let parameters = list(parameters.into_iter().map(|it| it.to_string()).collect());
    let results = list(results.into_iter().map(|it| it.to_string()).collect());
    if results.is_empty() {
        format!("({parameters})")
    } else {
        format!("({parameters}) -> {results}")
    }
}
