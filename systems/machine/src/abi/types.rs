//! The types of values, with their layout in memory and as core parameters.

use wasm_encoder::ValType;
use wasmparser::PrimitiveValType;
use wasmparser::component_types::{ComponentDefinedType, ComponentFuncType, ComponentValType};
use wasmparser::types::Types;

/// More core parameters than this would be passed in memory. No function of WASI 0.2 has as many.
const FLAT_PARAMETERS_MAX: usize = 16;

/// Most types within one signature. The largest of WASI 0.2 has about a hundred.
const PARTS_MAX: usize = 1000;

/// Longest name of a variant's case, in bytes.
const CASE_NAME_BYTES_MAX: usize = 64;

#[derive(Debug)]
pub(super) struct Type {
    pub(super) shape: Shape,
    /// Bytes in memory, a multiple of the alignment.
    pub(super) size: usize,
    pub(super) alignment: usize,
    /// The core values that stand for it.
    pub(super) flat: Vec<ValType>,
}

#[derive(Debug)]
pub(super) enum Shape {
    /// An integer, a boolean, flags or a handle.
    Integer,
    /// A string, or a list of bytes.
    Bytes,
    List(Box<Type>),
    /// A record or tuple: its fields with their offsets.
    Record(Vec<(usize, Type)>),
    /// A variant, enum, option or result. The number of the case is one byte; its payload follows at the alignment.
    Variant(Vec<Case>),
}

#[derive(Debug)]
pub(super) struct Case {
    pub(super) name: String,
    pub(super) payload: Option<Type>,
}

impl Type {
    fn integer(size: usize) -> Self {
        let flat = if size == 8 { ValType::I64 } else { ValType::I32 };
        Self { shape: Shape::Integer, size, alignment: size, flat: vec![flat] }
    }

    /// An address and a length.
    fn slice(shape: Shape) -> Self {
        Self { shape, size: 8, alignment: 4, flat: vec![ValType::I32; 2] }
    }

    fn record(types: Vec<Self>) -> Self {
        let alignment = types.iter().map(|field| field.alignment).max().unwrap_or(1);
        let flat = types.iter().flat_map(|field| field.flat.clone()).collect();
        let mut end: usize = 0;
        let mut fields = Vec::new();
        for field in types {
            let offset = end.next_multiple_of(field.alignment);
            end = offset + field.size;
            fields.push((offset, field));
        }
        Self {
            shape: Shape::Record(fields),
            size: end.next_multiple_of(alignment),
            alignment,
            flat,
        }
    }

    fn variant(cases: Vec<Case>) -> Self {
        let mut alignment = 1;
        let mut payload_size = 0;
        let mut flat = vec![ValType::I32];
        for payload in cases.iter().filter_map(|case| case.payload.as_ref()) {
            alignment = alignment.max(payload.alignment);
            payload_size = payload_size.max(payload.size);
            flat.resize(flat.len().max(1 + payload.flat.len()), ValType::I32);
            for (joined, own) in flat[1..].iter_mut().zip(&payload.flat) {
                if *own == ValType::I64 {
                    *joined = ValType::I64;
                }
            }
        }
        let size = alignment + payload_size.next_multiple_of(alignment);
        Self { shape: Shape::Variant(cases), size, alignment, flat }
    }
}

/// The type of an imported function.
#[derive(Debug)]
pub(crate) struct Signature {
    pub(super) parameters: Vec<Type>,
    pub(super) result: Option<Type>,
}

impl Signature {
    /// `None` if it has a type that WASI 0.2 does not use.
    pub(crate) fn of(function: &ComponentFuncType, types: &Types) -> Option<Self> {
        let mut reader = Reader { types, parts: 0 };
        let parameters = reader.all(function.params.iter().map(|(_, parameter)| parameter))?;
        let result = match function.result {
            Some(result) => Some(reader.read(result)?),
            None => None,
        };
        let flat: usize = parameters.iter().map(|parameter| parameter.flat.len()).sum();
        (flat <= FLAT_PARAMETERS_MAX).then_some(Self { parameters, result })
    }

    /// That of a function which takes a handle or a `u32`, and returns nothing.
    pub(crate) fn of_one_integer() -> Self {
        Self { parameters: vec![Type::integer(4)], result: None }
    }

    /// Whether the result is written to an address, which is the last core parameter.
    pub(super) fn returns_in_memory(&self) -> bool {
        self.result.as_ref().is_some_and(|result| result.flat.len() > 1)
    }

    /// The type of the core function.
    pub(crate) fn core_type(&self) -> wasm_encoder::FuncType {
        let parameters = self.parameters.iter().flat_map(|parameter| parameter.flat.clone());
        if self.returns_in_memory() {
            return wasm_encoder::FuncType::new(parameters.chain([ValType::I32]), []);
        }
        let results = self.result.iter().flat_map(|result| result.flat.clone());
        wasm_encoder::FuncType::new(parameters, results)
    }
}

/// Converts the validator's types.
struct Reader<'a> {
    types: &'a Types,
    parts: usize,
}

impl Reader<'_> {
    fn read(&mut self, declared: ComponentValType) -> Option<Type> {
        self.count_part()?;
        let defined = match declared {
            ComponentValType::Primitive(declared) => return primitive(declared),
            ComponentValType::Type(id) => &self.types[id],
        };
        match defined {
            ComponentDefinedType::Primitive(declared) => primitive(*declared),
            ComponentDefinedType::Own(_) | ComponentDefinedType::Borrow(_) => {
                Some(Type::integer(4))
            }
            ComponentDefinedType::Flags(names) if names.len() <= 8 => Some(Type::integer(1)),
            ComponentDefinedType::Record(record) => {
                self.all(record.fields.values()).map(Type::record)
            }
            ComponentDefinedType::Tuple(tuple) => self.all(tuple.types.iter()).map(Type::record),
            ComponentDefinedType::List { element, .. } => {
                let element = self.read(*element)?;
                let is_byte = element.size == 1 && matches!(element.shape, Shape::Integer);
                Some(Type::slice(if is_byte { Shape::Bytes } else { Shape::List(element.into()) }))
            }
            ComponentDefinedType::Variant(variant) => {
                self.variant(variant.cases.iter().map(|(name, case)| (name.as_str(), case.ty)))
            }
            ComponentDefinedType::Enum(names) => {
                self.variant(names.iter().map(|name| (name.as_str(), None)))
            }
            ComponentDefinedType::Option { ty, .. } => {
                self.variant([("none", None), ("some", Some(*ty))])
            }
            ComponentDefinedType::Result { ok, err, .. } => {
                self.variant([("ok", *ok), ("error", *err)])
            }
            _ => None,
        }
    }

    fn count_part(&mut self) -> Option<()> {
        self.parts += 1;
        (self.parts <= PARTS_MAX).then_some(())
    }

    fn all<'a>(&mut self, types: impl Iterator<Item = &'a ComponentValType>) -> Option<Vec<Type>> {
        types.map(|declared| self.read(*declared)).collect()
    }

    fn variant<'a>(
        &mut self,
        declared: impl IntoIterator<Item = (&'a str, Option<ComponentValType>)>,
    ) -> Option<Type> {
        let mut cases = Vec::new();
        for (name, payload) in declared {
            self.count_part()?;
            if name.len() > CASE_NAME_BYTES_MAX || cases.len() > usize::from(u8::MAX) {
                return None;
            }
            let payload = match payload {
                Some(payload) => Some(self.read(payload)?),
                None => None,
            };
            cases.push(Case { name: name.to_owned(), payload });
        }
        Some(Type::variant(cases))
    }
}

fn primitive(declared: PrimitiveValType) -> Option<Type> {
    match declared {
        PrimitiveValType::Bool | PrimitiveValType::U8 => Some(Type::integer(1)),
        PrimitiveValType::U16 => Some(Type::integer(2)),
        PrimitiveValType::U32 | PrimitiveValType::S32 => Some(Type::integer(4)),
        PrimitiveValType::U64 | PrimitiveValType::S64 => Some(Type::integer(8)),
        PrimitiveValType::String => Some(Type::slice(Shape::Bytes)),
        _ => None,
    }
}
