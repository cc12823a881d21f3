//! The columns of a file, and how the `parquet` crate is to read them.
//!
//! The crate is told no logical type. It gives values as they are stored, a struct for each group, and a list for each
//! repeated field. Its own rules for lists and maps differ from those of other readers in the layouts of old writers.

use std::ops::Range;
use std::sync::Arc;

use arrow_array::ArrayRef;
use arrow_schema::{DataType, FieldRef, Fields};
use parquet::arrow::{
    FieldLevels, ProjectionMask, parquet_to_arrow_field_levels, parquet_to_arrow_schema,
};
use parquet::basic::{ConvertedType, LogicalType, Repetition, Type as Physical};
use parquet::errors::Result;
use parquet::file::metadata::FileMetaData;
use parquet::schema::types::{SchemaDescriptor, Type, TypePtr};

use super::scalar::{INT96_BYTES, Meaning};
use super::{durations, fault};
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
    /// A list with its item, or a map with its key and its value.
    Repeated {
        parts: Vec<Field>,
        levels: Levels,
    },
}

/// The groups with which a file stores a list or a map.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Levels {
    /// The item is itself repeated.
    One,
    /// It also lies in a group, which can be null.
    Two,
    /// That group has a repeated one, whose members are the parts.
    Three,
}

/// Some fields of a file, which are read together.
pub(super) struct Projection {
    pub(super) levels: FieldLevels,
    pub(super) leaves: Vec<usize>,
    /// The chosen fields with their routes. A route is a place among the arrays that are read, and then one among the
    /// members of each struct around the field.
    fields: Vec<(Field, Vec<usize>)>,
    /// What [`Self::decode`] makes of each.
    pub(super) columns: Vec<Column>,
}

impl FileSchema {
    pub(super) fn of(file: &FileMetaData) -> Result<Self> {
        let root = file.schema();
        let mut fields = Field::members(root, 0, 0)?;
        let durations = durations::of_leaves(file);
        for field in &mut fields {
            field.mark_durations(&durations);
        }
        let members = stripped_members(root)?;
        let root = Type::group_type_builder(root.name()).with_fields(members).build()?;
        let physical = SchemaDescriptor::new(Arc::new(root));
        let found = parquet_to_arrow_schema(&physical, None)?;
        let arrays = found.fields.iter().map(with_views).collect();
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
    Parts::of(array).expect("the crate reads the structure of its schema")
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
            Shape::Leaf(meaning) => return meaning.annotated(Column::new(name, kind(*meaning))),
            Shape::Struct(fields) => Nested::Struct(
                fields.iter().map(|field| field.column_of(&field.name, kind)).collect(),
            ),
            Shape::Repeated { parts, .. } => match &parts[..] {
                [key, value] => Nested::Map(Box::new([
                    key.column_of("key", kind),
                    value.column_of("value", kind),
                ])),
                _ => Nested::List(Box::new(parts[0].column_of("element", kind))),
            },
        };
        Column { nested: Some(nested), ..Column::new(name, ColumnType::Json) }
    }

    fn mark_durations(&mut self, of_leaves: &[Option<u8>]) {
        match &mut self.shape {
            Shape::Leaf(meaning) => {
                if let Some(&Some(digits)) = of_leaves.get(self.leaves.start) {
                    meaning.take_as_duration(digits);
                }
            }
            Shape::Struct(parts) | Shape::Repeated { parts, .. } => {
                for part in parts {
                    part.mark_durations(of_leaves);
                }
            }
        }
    }

    /// `leaf` is the first one of the group.
    fn members(group: &Type, depth: usize, leaf: usize) -> Result<Vec<Self>> {
        let mut fields: Vec<Self> = Vec::new();
        for member in group.get_fields() {
            let leaf = fields.last().map_or(leaf, |last| last.leaves.end);
            let mut field = Self::single(member, depth, leaf)?;
            if is_repeated(member) {
                let item = std::mem::replace(&mut field.shape, Shape::Struct(Vec::new()));
                let parts = vec![Self { shape: item, ..field.clone() }];
                field.shape = Shape::Repeated { parts, levels: Levels::One };
            }
            fields.push(field);
        }
        Ok(fields)
    }

    /// A field as it is if it is not repeated.
    fn single(node: &Type, depth: usize, leaf: usize) -> Result<Self> {
        let name = node.name().to_owned();
        if node.is_primitive() {
            let shape = Shape::Leaf(Meaning::of(node));
            return Ok(Self { name, depth, leaves: leaf..leaf + 1, shape });
        }
        let members = Self::members(node, depth + 1, leaf)?;
        let Some(last) = members.last() else {
            return Err(fault(format!("the struct {name:?} has no fields")));
        };
        let leaves = leaf..last.leaves.end;
        Ok(Self { name, depth, leaves, shape: Shape::of_group(node, members) })
    }

    /// The field's [route](Projection::fields). The crate leaves out each field of which no leaf is read.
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
        let (fields, mut parts) = match &self.shape {
            Shape::Leaf(meaning) => return meaning.decode(&self.name, stored),
            Shape::Struct(members) => (members, parts_of(&stored)),
            Shape::Repeated { parts, levels } => (parts, levels.entries_of(&stored)),
        };
        let nested = column.nested.as_ref().expect("its column has its shape");
        for ((field, column), array) in fields.iter().zip(nested.parts()).zip(&mut parts.arrays) {
            *array = field.decode(column, array.clone())?;
        }
        parts
            .assemble(nested)
            .map_err(|error| fault(format!("{:?} is damaged: {error}", self.name)))
    }
}

impl Shape {
    /// Follows the format's rules for lists and maps, also those for older writers, whose lists have two levels.
    fn of_group(group: &Type, mut members: Vec<Field>) -> Self {
        use ConvertedType::{LIST, MAP, MAP_KEY_VALUE};
        let info = group.get_basic_info();
        if matches!(info.logical_type_ref(), Some(LogicalType::Variant(_))) {
            return Self::Leaf(Meaning::Variant);
        }
        let has_only_repeated =
            |group: &Type| matches!(group.get_fields(), [only] if is_repeated(only));
        let is_collection =
            matches!(info.converted_type(), LIST | MAP | MAP_KEY_VALUE) && has_only_repeated(group);
        let (true, Self::Repeated { parts, .. }) = (is_collection, &mut members[0].shape) else {
            return Self::Struct(members);
        };
        let item = parts.remove(0);
        let has_two_levels = || {
            item.name == "array"
                || item.name.strip_suffix("_tuple") == Some(group.name())
                || has_only_repeated(&group.get_fields()[0])
        };
        let has_three_levels = |count| match count {
            1 => !has_two_levels(),
            2 => info.converted_type() != LIST,
            _ => false,
        };
        let is_wrapper =
            matches!(&item.shape, Self::Struct(inner) if has_three_levels(inner.len()));
        match item.shape {
            Self::Struct(parts) if is_wrapper => Self::Repeated { parts, levels: Levels::Three },
            _ => Self::Repeated { parts: vec![item], levels: Levels::Two },
        }
    }
}

impl Levels {
    /// The parts of a list or a map, without the structs that stand for its groups.
    fn entries_of(self, stored: &ArrayRef) -> Parts {
        let mut parts = parts_of(stored);
        if self != Self::One {
            parts = parts_of(&parts.arrays[0]);
        }
        if self == Self::Three {
            parts.arrays = parts_of(&parts.arrays[0]).arrays;
        }
        parts
    }
}

fn is_repeated(node: &Type) -> bool {
    node.get_basic_info().repetition() == Repetition::REPEATED
}

/// The members of a group without any logical type.
fn stripped_members(group: &Type) -> Result<Vec<TypePtr>> {
    let mut members = Vec::new();
    for member in group.get_fields() {
        let stripped =
            if member.is_primitive() { stripped_leaf(member)? } else { stripped_group(member)? };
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

fn stripped_group(group: &Type) -> Result<Type> {
    let builder = Type::group_type_builder(group.name()).with_fields(stripped_members(group)?);
    builder.with_repetition(group.get_basic_info().repetition()).build()
}

/// The same field with views in place of copies of its strings. Copies from a dictionary could take any memory.
fn with_views(field: &FieldRef) -> FieldRef {
    let kind = match field.data_type() {
        DataType::Binary => DataType::BinaryView,
        DataType::Struct(members) => DataType::Struct(members.iter().map(with_views).collect()),
        DataType::List(item) => DataType::List(with_views(item)),
        _ => return field.clone(),
    };
    Arc::new(field.as_ref().clone().with_data_type(kind))
}
