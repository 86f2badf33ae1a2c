//! How the type of a key describes its shape.

use super::parts::{Kind, Part, Shape, Variant};
use std::any::TypeId;

/// Adds the parts of a type at a place.
type Describe = fn(&mut Place<'_>);

/// Where in a key the next parts are.
#[derive(Debug)]
pub struct Place<'a> {
    parts: &'a mut Vec<Part>,
    /// The derived types that contain this place.
    within: Vec<TypeId>,
    name: String,
    /// Whether `name` already tells the place from its neighbours.
    is_named: bool,
    is_descending: bool,
}

impl Place<'_> {
    /// The shape of a whole key, of an item of a list, or of a variant.
    pub(super) fn shape_of(describe: Describe, within: Vec<TypeId>) -> Shape {
        let mut parts = Vec::new();
        let name = String::new();
        describe(&mut Place {
            parts: &mut parts,
            within,
            name,
            is_named: false,
            is_descending: false,
        });
        if let Some(last) = parts.iter().position(|part| part.kind == Kind::Unknown) {
            parts.truncate(last + 1);
        }
        Shape(parts)
    }

    /// A derived type. Where the type contains itself, the shape is left open.
    pub fn derived<K: 'static>(&mut self, describe: Describe) {
        if self.within.contains(&TypeId::of::<K>()) {
            return self.unknown();
        }
        self.within.push(TypeId::of::<K>());
        describe(self);
        self.within.pop();
    }

    /// A field, whose label is empty in a tuple.
    pub fn field(&mut self, label: &str, describe: Describe) {
        describe(&mut self.of_field(label));
    }

    /// A struct with one field that has no name.
    pub fn newtype(&mut self, name: &str, describe: Describe) {
        describe(&mut self.of_type(name));
    }

    /// An enum, with the label of each variant.
    pub fn variants(&mut self, name: &str, variants: &[(&str, Describe)]) {
        let variant = |(label, describe): &(&str, Describe)| {
            Variant((*label).to_owned(), Self::shape_of(*describe, self.within.clone()))
        };
        let kind = Kind::Enum(variants.iter().map(variant).collect());
        self.of_type(name).push(kind);
    }

    pub(crate) fn scalar(&mut self, name: &str) {
        self.push(Kind::Scalar(name.to_owned()));
    }

    pub(crate) fn list(&mut self, item: Describe) {
        self.push(Kind::List(Self::shape_of(item, self.within.clone())));
    }

    pub(crate) fn descending(&mut self, describe: Describe) {
        self.is_descending = !self.is_descending;
        describe(self);
        self.is_descending = !self.is_descending;
    }

    pub(crate) fn unknown(&mut self) {
        self.push(Kind::Unknown);
    }

    fn of_field(&mut self, label: &str) -> Place<'_> {
        let separator = if self.name.is_empty() || label.is_empty() { "" } else { "." };
        Place {
            parts: self.parts,
            within: self.within.clone(),
            name: format!("{}{separator}{label}", self.name),
            is_named: !label.is_empty(),
            is_descending: self.is_descending,
        }
    }

    /// In a tuple, only its type tells a `UserId` from a `TenantId`.
    fn of_type(&mut self, name: &str) -> Place<'_> {
        if !self.is_named {
            return self.of_field(name);
        }
        Place { is_named: true, ..self.of_field("") }
    }

    fn push(&mut self, kind: Kind) {
        self.parts.push(Part { name: self.name.clone(), is_descending: self.is_descending, kind });
    }
}
