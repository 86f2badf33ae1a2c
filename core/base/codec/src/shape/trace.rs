//! Finds the shape of a type by deserializing it from samples, again and again until every variant has been visited.
//!
//! Invariant: the result depends only on the type, and the number of runs is bounded.

use super::parts::Shape;
use super::samples;
use super::tree::{Form, Members, Node};
use serde::de::value::{StrDeserializer, U32Deserializer};
use serde::de::{
    self, DeserializeOwned, DeserializeSeed, Deserializer, EnumAccess, MapAccess, SeqAccess,
    VariantAccess, Visitor,
};
use std::any::type_name;
use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::marker::PhantomData;
use std::panic::{AssertUnwindSafe, catch_unwind};

const MAX_RUNS: usize = 10_000;
/// With more levels than this, a record would exceed the nesting that JSON is read with.
const MAX_DEPTH: usize = 20;

type Result<T> = std::result::Result<T, Stop>;
type Name = &'static str;
type Names = &'static [Name];

pub(super) fn shape_of<K: DeserializeOwned>() -> Shape {
    let mut root = Node::default();
    for _ in 0..MAX_RUNS {
        let run = || drop(Context::default().trace(PhantomData::<K>, &mut root));
        // A type may count on never seeing a value that it has not written.
        if catch_unwind(AssertUnwindSafe(run)).is_err() || !root.is_open() {
            break;
        }
    }
    root.shape()
}

/// Why a run has ended without a value.
#[derive(Debug)]
enum Stop {
    /// The type does not accept the samples.
    Refused,
    /// The tree knows what to do differently in the next run.
    Noted,
}

#[derive(Clone, Default)]
struct Context {
    /// Chooses the samples.
    attempt: usize,
    /// The visitors of the types that enclose the current one.
    enclosing: Vec<Name>,
}

impl Context {
    fn trace<'de, S: DeserializeSeed<'de>>(&self, seed: S, node: &mut Node) -> Result<S::Value> {
        self.with(node, |tracer| seed.deserialize(tracer))
    }

    /// Blames a refusal on the innermost node that it comes from.
    fn with<T>(&self, node: &mut Node, visit: impl FnOnce(Tracer<'_>) -> Result<T>) -> Result<T> {
        let context = Self { attempt: self.attempt + node.refusals, ..self.clone() };
        let result = visit(Tracer { form: &mut node.form, context });
        if let Err(Stop::Refused) = result {
            node.refusals += 1;
            return Err(Stop::Noted);
        }
        if result.is_ok() && matches!(node.form, Form::Unvisited) {
            node.form = Form::Fields(Members::new("", &[], 0));
        }
        result
    }
}

struct Tracer<'a> {
    form: &'a mut Form,
    context: Context,
}

impl Tracer<'_> {
    /// Enters a type that has parts. `V` is its visitor, which tells `Id<A>` from `Id<B>`.
    fn enter<V>(&mut self, form: impl FnOnce() -> Form) {
        let enclosing = &mut self.context.enclosing;
        if enclosing.len() >= MAX_DEPTH || enclosing.contains(&type_name::<V>()) {
            *self.form = Form::Untraceable;
        } else if matches!(self.form, Form::Unvisited) {
            *self.form = form();
        }
        enclosing.push(type_name::<V>());
    }

    fn fields<'de, V: Visitor<'de>>(
        mut self,
        names: Names,
        count: usize,
        visitor: V,
    ) -> Result<V::Value> {
        self.enter::<V>(|| Form::Fields(Members::new("", names, count)));
        let Form::Fields(fields) = self.form else { return Err(Stop::Noted) };
        if let Some(name) = fields.unidentified() {
            let mut identity = None;
            drop(visitor.visit_map(Identify { name, identity: &mut identity }));
            fields.identities.push(identity);
            return Err(Stop::Noted);
        }
        let mut items = Items { nodes: fields.nodes.iter_mut(), context: self.context };
        let value = visitor.visit_seq(&mut items)?;
        let unused = items.nodes.len();
        fields.nodes.truncate(fields.nodes.len() - unused);
        Ok(value)
    }
}

/// A variant that is still to be explored, or else one that gives a value.
fn choose(variants: &Members, attempt: usize) -> Result<usize> {
    let nodes = &variants.nodes;
    if let Some(open) = nodes.iter().position(Node::is_open) {
        return Ok(open);
    }
    let living: Vec<_> = (0..nodes.len()).filter(|at| !nodes[*at].is_dead()).collect();
    attempt.checked_rem(living.len()).map(|at| living[at]).ok_or(Stop::Noted)
}

/// What a name stands for. Derived code reads a name as a variant of an enum of its own.
fn identify<'de, S: DeserializeSeed<'de>>(seed: S, name: Name) -> Option<u64> {
    let member = seed.deserialize(StrDeserializer::<Stop>::new(name)).ok()?;
    let mut hasher = DefaultHasher::new();
    std::mem::discriminant(&member).hash(&mut hasher);
    Some(hasher.finish())
}

macro_rules! integers {
    ($($method:ident $visit:ident $type:ty),*) => { $(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
            *self.form = Form::Scalar(stringify!($type));
            let number = i32::from(samples::number(self.context.attempt));
            visitor.$visit(narrow::<$type>(number))
        }
    )* };
}

fn narrow<T: TryFrom<i32> + Default>(number: i32) -> T {
    T::try_from(number).unwrap_or_default()
}

impl<'de> Deserializer<'de> for Tracer<'_> {
    type Error = Stop;

    integers! {
        deserialize_i8 visit_i8 i8, deserialize_u8 visit_u8 u8,
        deserialize_i16 visit_i16 i16, deserialize_u16 visit_u16 u16,
        deserialize_i32 visit_i32 i32, deserialize_u32 visit_u32 u32,
        deserialize_i64 visit_i64 i64, deserialize_u64 visit_u64 u64,
        deserialize_i128 visit_i128 i128, deserialize_u128 visit_u128 u128
    }

    serde::forward_to_deserialize_any! { f32 f64 map identifier ignored_any }

    fn is_human_readable(&self) -> bool {
        false
    }

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value> {
        *self.form = Form::Untraceable;
        Err(Stop::Noted)
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        *self.form = Form::Scalar("bool");
        visitor.visit_bool(self.context.attempt % 2 == 1)
    }

    fn deserialize_char<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        *self.form = Form::Scalar("char");
        visitor.visit_char(samples::text(self.context.attempt).chars().next().unwrap_or('a'))
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.deserialize_string(visitor)
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        *self.form = Form::Scalar("string");
        visitor.visit_string(samples::text(self.context.attempt).to_owned())
    }

    fn deserialize_bytes<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.deserialize_byte_buf(visitor)
    }

    fn deserialize_byte_buf<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        *self.form = Form::Bytes;
        visitor.visit_byte_buf(samples::bytes(self.context.attempt))
    }

    fn deserialize_option<V: Visitor<'de>>(mut self, visitor: V) -> Result<V::Value> {
        self.enter::<V>(|| Form::Enum(Members::new("", &["None", "Some"], 2)));
        let Form::Enum(variants) = self.form else { return Err(Stop::Noted) };
        let at = choose(variants, self.context.attempt)?;
        self.context.with(&mut variants.nodes[at], |tracer| {
            if at == 0 { visitor.visit_none() } else { visitor.visit_some(tracer) }
        })
    }

    fn deserialize_unit<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_unit()
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(self, _: Name, visitor: V) -> Result<V::Value> {
        visitor.visit_unit()
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        mut self,
        name: Name,
        visitor: V,
    ) -> Result<V::Value> {
        self.enter::<V>(|| Form::Wrapper(name, Box::default()));
        let Form::Wrapper(_, inner) = self.form else { return Err(Stop::Noted) };
        self.context.with(inner, |tracer| visitor.visit_newtype_struct(tracer))
    }

    fn deserialize_seq<V: Visitor<'de>>(mut self, visitor: V) -> Result<V::Value> {
        self.enter::<V>(|| Form::List(Box::default()));
        let Form::List(item) = self.form else { return Err(Stop::Noted) };
        let has_item = item.is_open() || (!item.is_dead() && self.context.attempt % 2 == 1);
        let nodes = std::slice::from_mut(&mut **item)[..usize::from(has_item)].iter_mut();
        visitor.visit_seq(Items { nodes, context: self.context })
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, count: usize, visitor: V) -> Result<V::Value> {
        self.fields(&[], count, visitor)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: Name,
        count: usize,
        visitor: V,
    ) -> Result<V::Value> {
        self.fields(&[], count, visitor)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: Name,
        names: Names,
        visitor: V,
    ) -> Result<V::Value> {
        self.fields(names, names.len(), visitor)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        mut self,
        name: Name,
        names: Names,
        visitor: V,
    ) -> Result<V::Value> {
        self.enter::<V>(|| Form::Enum(Members::new(name, names, names.len())));
        let Form::Enum(variants) = self.form else { return Err(Stop::Noted) };
        visitor.visit_enum(Choice { variants, context: self.context })
    }
}

/// The fields of a tuple or a struct, or the item of a list.
struct Items<'a> {
    nodes: std::slice::IterMut<'a, Node>,
    context: Context,
}

impl<'de> SeqAccess<'de> for Items<'_> {
    type Error = Stop;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>> {
        self.nodes.next().map(|node| self.context.trace(seed, node)).transpose()
    }
}

/// Offers a struct the name of one field.
struct Identify<'a> {
    name: Name,
    identity: &'a mut Option<u64>,
}

impl<'de> MapAccess<'de> for Identify<'_> {
    type Error = Stop;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>> {
        *self.identity = identify(seed, self.name);
        Err(Stop::Noted)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, _: S) -> Result<S::Value> {
        Err(Stop::Noted)
    }
}

struct Choice<'a> {
    variants: &'a mut Members,
    context: Context,
}

/// The content of the chosen variant.
struct Content<'a> {
    node: &'a mut Node,
    context: Context,
}

impl<'de, 'a> EnumAccess<'de> for Choice<'a> {
    type Error = Stop;
    type Variant = Content<'a>;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Content<'a>)> {
        let Self { variants, context } = self;
        if let Some(name) = variants.unidentified() {
            variants.identities.push(identify(seed, name));
            return Err(Stop::Noted);
        }
        let at = choose(variants, context.attempt)?;
        let position = U32Deserializer::<Stop>::new(u32::try_from(at).unwrap_or(u32::MAX));
        let Ok(variant) = seed.deserialize(position) else {
            // The other names are aliases.
            variants.nodes.truncate(at);
            return Err(Stop::Noted);
        };
        Ok((variant, Content { node: &mut variants.nodes[at], context }))
    }
}

impl<'de> VariantAccess<'de> for Content<'_> {
    type Error = Stop;

    fn unit_variant(self) -> Result<()> {
        self.context.with(self.node, |_| Ok(()))
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value> {
        self.context.trace(seed, self.node)
    }

    fn tuple_variant<V: Visitor<'de>>(self, count: usize, visitor: V) -> Result<V::Value> {
        self.struct_or_tuple(&[], count, visitor)
    }

    fn struct_variant<V: Visitor<'de>>(self, names: Names, visitor: V) -> Result<V::Value> {
        self.struct_or_tuple(names, names.len(), visitor)
    }
}

impl Content<'_> {
    fn struct_or_tuple<'de, V: Visitor<'de>>(
        mut self,
        names: Names,
        count: usize,
        visitor: V,
    ) -> Result<V::Value> {
        // The visitor of a variant may have the same name as that of its enum, and is no recursion.
        if let Some(of_enum) = self.context.enclosing.last_mut()
            && *of_enum == type_name::<V>()
        {
            *of_enum = "";
        }
        self.context.with(self.node, |tracer| tracer.fields(names, count, visitor))
    }
}

impl fmt::Display for Stop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the trace has ended without a value")
    }
}

impl std::error::Error for Stop {}

impl de::Error for Stop {
    fn custom<T: fmt::Display>(_: T) -> Self {
        Self::Refused
    }
}
