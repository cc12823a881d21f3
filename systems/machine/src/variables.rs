//! What a program has beside its memory: mutable globals, and tables that change.

use std::collections::HashMap;

use onefold_pair::Fault;
use wasmtime::{Func, Global, Instance, Ref, Store, Table, Val};

use crate::rewrite::Parts;

const EXPORTED: &str = "the module was changed to export it";

/// That of WebAssembly's ABI for C, which Rust and the interpreters follow.
const STACK_ALIGNMENT: i32 = 16;

/// Where a program's globals and tables are.
pub(crate) struct Variables {
    globals: Vec<Global>,
    tables: Vec<Table>,
    functions: Functions,
}

/// What was in them at some moment.
pub(crate) struct Values {
    globals: Vec<Val>,
    tables: Vec<Vec<Ref>>,
}

impl Variables {
    pub(crate) fn of<T>(instance: &Instance, store: &mut Store<T>, parts: &Parts) -> Self {
        let functions = Functions::of(instance, store, &parts.functions);
        let mut global = |name| instance.get_global(&mut *store, name).expect(EXPORTED);
        let globals = parts.globals.iter().map(|name| global(name)).collect();
        let mut table = |name| instance.get_table(&mut *store, name).expect(EXPORTED);
        let tables = parts.tables.iter().map(|name| table(name)).collect();
        Self { globals, tables, functions }
    }

    /// All values as bytes.
    pub(crate) fn encode<T>(&self, store: &mut Store<T>) -> Vec<u8> {
        let mut bytes = Vec::new();
        for global in &self.globals {
            match global.get(&mut *store) {
                Val::I32(value) => bytes.extend(value.to_le_bytes()),
                Val::I64(value) => bytes.extend(value.to_le_bytes()),
                Val::F32(bits) => bytes.extend(bits.to_le_bytes()),
                Val::F64(bits) => bytes.extend(bits.to_le_bytes()),
                Val::V128(value) => bytes.extend(value.as_u128().to_le_bytes()),
                reference => {
                    let function = reference.unwrap_funcref();
                    bytes.extend(self.functions.number(store, function).to_le_bytes());
                }
            }
        }
        for table in &self.tables {
            let length = table.size(&*store);
            bytes.extend(length.to_le_bytes());
            for index in 0..length {
                let element = table.get(&mut *store, index).expect("the index is below the length");
                let function = element.as_func().expect("no other references are accepted");
                bytes.extend(self.functions.number(store, function).to_le_bytes());
            }
        }
        bytes
    }

    /// Values from their bytes, if they are those of this program.
    pub(crate) fn decode<T>(&self, store: &mut Store<T>, mut bytes: &[u8]) -> Option<Values> {
        let bytes = &mut bytes;
        let mut globals = Vec::new();
        for global in &self.globals {
            globals.push(match global.get(&mut *store) {
                Val::I32(_) => Val::I32(i32::from_le_bytes(take(bytes)?)),
                Val::I64(_) => Val::I64(i64::from_le_bytes(take(bytes)?)),
                Val::F32(_) => Val::F32(u32::from_le_bytes(take(bytes)?)),
                Val::F64(_) => Val::F64(u64::from_le_bytes(take(bytes)?)),
                Val::V128(_) => Val::V128(u128::from_le_bytes(take(bytes)?).into()),
                _ => Val::FuncRef(self.functions.get(u32::from_le_bytes(take(bytes)?))?),
            });
        }
        let mut tables = Vec::new();
        for _ in &self.tables {
            let length = u64::from_le_bytes(take(bytes)?);
            let mut element =
                || self.functions.get(u32::from_le_bytes(take(bytes)?)).map(Ref::Func);
            tables.push((0..length).map(|_| element()).collect::<Option<Vec<_>>>()?);
        }
        bytes.is_empty().then_some(Values { globals, tables })
    }

    /// Whether a table is longer than it was. None can be made shorter.
    pub(crate) fn is_longer<T>(&self, store: &Store<T>, than: &Values) -> bool {
        let mut tables = self.tables.iter().zip(&than.tables);
        tables.any(|(table, elements)| table.size(store) > elements.len() as u64)
    }

    /// Gives back the stack in memory that unfinished calls have taken. A module need not name its stack pointer, so
    /// this takes each global for one that has moved as such a pointer does: down from its first value, and aligned.
    pub(crate) fn reset_stack_pointers<T>(
        &self,
        store: &mut Store<T>,
        initial: &Values,
    ) -> Result<(), Fault> {
        for (global, first) in self.globals.iter().zip(&initial.globals) {
            let (Val::I32(top), Val::I32(now)) = (first, global.get(&mut *store)) else { continue };
            let is_aligned = (top | now) % STACK_ALIGNMENT == 0;
            if is_aligned && now != 0 && now.cast_unsigned() < top.cast_unsigned() {
                global.set(&mut *store, *first).map_err(Fault::new)?;
            }
        }
        Ok(())
    }

    /// Makes the values what they were.
    pub(crate) fn set<T>(&self, store: &mut Store<T>, values: Values) -> Result<(), Fault> {
        for (global, value) in self.globals.iter().zip(values.globals) {
            global.set(&mut *store, value).map_err(Fault::new)?;
        }
        for (table, elements) in self.tables.iter().zip(values.tables) {
            let more = elements.len() as u64 - table.size(&*store);
            table.grow(&mut *store, more, Ref::Func(None)).map_err(Fault::new)?;
            for (index, element) in elements.into_iter().enumerate() {
                table.set(&mut *store, index as u64, element).map_err(Fault::new)?;
            }
        }
        Ok(())
    }
}

fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    let (first, others) = bytes.split_first_chunk()?;
    *bytes = others;
    Some(*first)
}

/// The functions to which globals and tables can refer. An image has their numbers, from 1; 0 is none.
struct Functions {
    functions: Vec<Func>,
    numbers: HashMap<usize, u32>,
}

impl Functions {
    fn of<T>(instance: &Instance, store: &mut Store<T>, names: &[String]) -> Self {
        let mut function = |name| instance.get_func(&mut *store, name).expect(EXPORTED);
        let functions: Vec<Func> = names.iter().map(|name| function(name)).collect();
        let mut numbers = HashMap::new();
        for (function, number) in functions.iter().zip(1..) {
            numbers.entry(function.to_raw(&mut *store).addr()).or_insert(number);
        }
        Self { functions, numbers }
    }

    fn number<T>(&self, store: &mut Store<T>, function: Option<&Func>) -> u32 {
        let Some(function) = function else { return 0 };
        let number = self.numbers.get(&function.to_raw(store).addr());
        *number.expect("all functions with references are known")
    }

    fn get(&self, number: u32) -> Option<Option<Func>> {
        match number.checked_sub(1) {
            None => Some(None),
            Some(index) => self.functions.get(index as usize).map(|it| Some(*it)),
        }
    }
}
