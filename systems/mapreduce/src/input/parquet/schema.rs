//! The columns of a file, and how the `parquet` crate is to read them.
//!
//! The crate finds the structs, lists and maps. It is not told what leaves mean, and so gives their values as stored.

use std::ops::Range;
use std::sync::Arc;

use arrow_array::ArrayRef;
use arrow_schema::{DataType, FieldRef, Fields};
use parquet::arrow::{
    FieldLevels, ProjectionMask, parquet_to_arrow_field_levels, parquet_to_arrow_schema,
};
use parquet::basic::{ConvertedType, LogicalType, Repetition, Type as Physical};
use parquet::errors::Result;
use parquet::schema::types::{SchemaDescriptor, Type, TypePtr};

use super::fault;
use super::scalar::{INT96_BYTES, Meaning};
use crate::api::{Column, ColumnType, Nested, position_of};
use crate::rows::Parts;

pub(super) struct FileSchema {
    pub(super) fields: Vec<Field>,
    /// What the crate is told of the file, and which arrays it is asked for.
    physical: SchemaDescriptor,
    arrays: Fields,
}

#[derive(Clone)]
pub(super) struct Field {
    pub(super) name: String,
    /// How many fields lie around it.
    depth: usize,
    /// Its leaves among the file's columns; at least one.
    leaves: Range<usize>,
    shape: Shape,
}

#[derive(Clone)]
enum Shape {
    Leaf(Meaning),
    Struct(Vec<Field>),
    List(Box<Field>),
    Map(Box<[Field; 2]>),
}

/// Some fields of a file, which are read together.
pub(super) struct Projection {
    pub(super) levels: FieldLevels,
    pub(super) leaves: Vec<usize>,
    /// Each with its place among the arrays that are read, and then among the members of each struct around it.
    fields: Vec<(Field, Vec<usize>)>,
    /// What [`Self::decode`] makes of each.
    pub(super) columns: Vec<Column>,
}

impl FileSchema {
    pub(super) fn of(root: &Type) -> Result<Self> {
        let mut meanings = Vec::new();
        let members = stripped_members(root, false, &mut meanings)?;
        let root = Type::group_type_builder(root.name()).with_fields(members).build()?;
        let physical = SchemaDescriptor::new(Arc::new(root));
        let found = parquet_to_arrow_schema(&physical, None)?;
        let arrays: Fields = found.fields.iter().map(with_views).collect();
        let fields = Field::siblings(&arrays, 0, 0, &meanings);
        Ok(Self { fields, physical, arrays })
    }

    pub(super) fn project(&self, chosen: &[&Field]) -> Result<Projection> {
        let mut is_read = vec![false; self.physical.num_columns()];
        for field in chosen {
            is_read[field.leaves.clone()].fill(true);
        }
        let leaves = Vec::from_iter((0..is_read.len()).filter(|leaf| is_read[*leaf]));
        let mask = ProjectionMask::leaves(&self.physical, leaves.iter().copied());
        let levels = parquet_to_arrow_field_levels(&self.physical, mask, Some(&self.arrays))?;
        let routed = |field: &&Field| ((*field).clone(), field.route(&self.fields, &is_read));
        let fields = chosen.iter().map(routed).collect();
        let columns = chosen.iter().map(|field| field.decoded_column()).collect();
        Ok(Projection { levels, leaves, fields, columns })
    }
}

impl Projection {
    /// The arrays of its [columns](Self::columns), from those that the crate has read.
    pub(super) fn decode(&self, read: &[ArrayRef]) -> Result<Vec<ArrayRef>> {
        let mut decoded = Vec::new();
        for ((field, route), column) in self.fields.iter().zip(&self.columns) {
            let mut array = read[route[0]].clone();
            for member in &route[1..] {
                array = parts_of(&array).arrays.swap_remove(*member);
            }
            decoded.push(field.decode(column, array)?);
        }
        Ok(decoded)
    }
}

fn parts_of(array: &ArrayRef) -> Parts {
    Parts::of(array).expect("the crate reads the structure that it has found")
}

/// The field of this name; else, for `a.b`, the field `b` of the struct `a`.
pub(super) fn find<'a>(fields: &'a [Field], name: &str) -> Option<&'a Field> {
    position_of(fields.iter().map(|field| &field.name), name).map(|at| &fields[at]).or_else(|| {
        let (outer, inner) = name.split_once('.')?;
        let Shape::Struct(fields) = &find(fields, outer)?.shape else { return None };
        find(fields, inner)
    })
}

impl Field {
    /// What it is in a job, under some name.
    pub(super) fn column(&self, name: &str) -> Column {
        self.column_of(name, Meaning::kind)
    }

    /// What it is when it has been read, which loses no digit.
    fn decoded_column(&self) -> Column {
        self.column_of(&self.name, Meaning::decoded_kind)
    }

    fn column_of(&self, name: &str, kind: fn(Meaning) -> ColumnType) -> Column {
        let nested = match &self.shape {
            Shape::Leaf(meaning) => return Column::new(name, kind(*meaning)),
            Shape::Struct(fields) => Nested::Struct(
                fields.iter().map(|field| field.column_of(&field.name, kind)).collect(),
            ),
            Shape::List(item) => Nested::List(Box::new(item.column_of("element", kind))),
            Shape::Map(pair) => {
                let [key, value] = &**pair;
                Nested::Map(Box::new([key.column_of("key", kind), value.column_of("value", kind)]))
            }
        };
        Column { nested: Some(nested), ..Column::new(name, ColumnType::Json) }
    }

    fn siblings(arrays: &[FieldRef], depth: usize, leaf: usize, meanings: &[Meaning]) -> Vec<Self> {
        let mut fields: Vec<Self> = Vec::new();
        for array in arrays {
            let leaf = fields.last().map_or(leaf, |last| last.leaves.end);
            fields.push(Self::new(array, depth, leaf, meanings));
        }
        fields
    }

    /// `meanings` has one for each leaf of the file, and `leaf` is the first one of this field.
    fn new(array: &FieldRef, depth: usize, leaf: usize, meanings: &[Meaning]) -> Self {
        let within = match array.data_type() {
            DataType::Struct(members) => &members[..],
            DataType::List(item) => std::slice::from_ref(item),
            DataType::Map(entry, _) => match entry.data_type() {
                DataType::Struct(pair) => &pair[..],
                other => unreachable!("the entry of a map is a struct, and not {other}"),
            },
            _ => &[],
        };
        let mut parts = Self::siblings(within, depth + 1, leaf, meanings);
        let end = parts.last().map_or(leaf + 1, |last| last.leaves.end);
        let is_variant = |part: &Self| {
            matches!(part.shape, Shape::Leaf(Meaning::Variant)) && part.name == "metadata"
        };
        let shape = match array.data_type() {
            DataType::Struct(_) if parts.iter().any(is_variant) => Shape::Leaf(Meaning::Variant),
            DataType::Struct(_) => Shape::Struct(parts),
            DataType::List(_) => Shape::List(Box::new(parts.remove(0))),
            DataType::Map(..) => Shape::Map(Box::new([parts.remove(0), parts.remove(0)])),
            _ => Shape::Leaf(meanings[leaf]),
        };
        Self { name: array.name().clone(), depth, leaves: leaf..end, shape }
    }

    /// See [`Projection::fields`]. The crate leaves out each field of which no leaf is read.
    fn route(&self, mut siblings: &[Self], is_read: &[bool]) -> Vec<usize> {
        let mut route = Vec::new();
        loop {
            let read =
                siblings.iter().filter(|field| is_read[field.leaves.clone()].contains(&true));
            let (place, field) = read
                .enumerate()
                .find(|(_, field)| field.leaves.contains(&self.leaves.start))
                .expect("a chosen field is read");
            route.push(place);
            match &field.shape {
                Shape::Struct(members) if field.depth < self.depth => siblings = members,
                _ => return route,
            }
        }
    }

    /// `column` is its [`decoded_column`](Self::decoded_column).
    fn decode(&self, column: &Column, stored: ArrayRef) -> Result<ArrayRef> {
        let fields = match &self.shape {
            Shape::Leaf(meaning) => return meaning.decode(&self.name, stored),
            Shape::Struct(members) => &members[..],
            Shape::List(item) => std::slice::from_ref(&**item),
            Shape::Map(pair) => &pair[..],
        };
        let nested = column.nested.as_ref().expect("its column has its shape");
        let mut parts = parts_of(&stored);
        for ((field, column), array) in fields.iter().zip(nested.parts()).zip(&mut parts.arrays) {
            *array = field.decode(column, array.clone())?;
        }
        parts
            .assemble(nested)
            .map_err(|error| fault(format!("{:?} is damaged: {error}", self.name)))
    }
}

/// The members of a group without the logical types of their leaves, which go to `meanings`.
fn stripped_members(
    group: &Type,
    is_in_variant: bool,
    meanings: &mut Vec<Meaning>,
) -> Result<Vec<TypePtr>> {
    let mut members = Vec::new();
    for member in group.get_fields() {
        let stripped = if member.is_primitive() {
            meanings.push(if is_in_variant { Meaning::Variant } else { Meaning::of(member) });
            stripped_leaf(member)?
        } else {
            stripped_group(member, is_in_variant, meanings)?
        };
        members.push(Arc::new(stripped));
    }
    Ok(members)
}

fn stripped_leaf(leaf: &Type) -> Result<Type> {
    let Type::PrimitiveType { physical_type, type_length, .. } = *leaf else {
        unreachable!("a leaf is no group")
    };
    // Both are encoded alike, and the crate would wrap the years that 64 bits of nanoseconds do not hold.
    let (physical, length) = match physical_type {
        Physical::INT96 => (Physical::FIXED_LEN_BYTE_ARRAY, INT96_BYTES as i32),
        other => (other, type_length),
    };
    let builder = Type::primitive_type_builder(leaf.name(), physical).with_length(length);
    builder.with_repetition(leaf.get_basic_info().repetition()).build()
}

fn stripped_group(group: &Type, is_in_variant: bool, meanings: &mut Vec<Meaning>) -> Result<Type> {
    let info = group.get_basic_info();
    let is_repeated = |field: &TypePtr| field.get_basic_info().repetition() == Repetition::REPEATED;
    let collection = match group.get_fields() {
        [] => return Err(fault(format!("the struct {:?} has no fields", group.name()))),
        [only] if is_repeated(only) => info.converted_type(),
        _ => ConvertedType::NONE,
    };
    let is_variant = matches!(info.logical_type_ref(), Some(LogicalType::Variant(_)));
    Type::group_type_builder(group.name())
        .with_repetition(info.repetition())
        .with_converted_type(collection)
        .with_fields(stripped_members(group, is_in_variant || is_variant, meanings)?)
        .build()
}

/// The same field with views in place of copies of its strings. Copies from a dictionary could take any memory.
fn with_views(field: &FieldRef) -> FieldRef {
    let kind = match field.data_type() {
        DataType::Binary => DataType::BinaryView,
        DataType::Struct(members) => DataType::Struct(members.iter().map(with_views).collect()),
        DataType::List(item) => DataType::List(with_views(item)),
        DataType::Map(entry, is_sorted) => DataType::Map(with_views(entry), *is_sorted),
        _ => return field.clone(),
    };
    Arc::new(field.as_ref().clone().with_data_type(kind))
}
