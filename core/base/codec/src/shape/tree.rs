//! What the runs of a trace have found out so far.

use super::parts::{Kind, Part, Shape, Variant};
use super::samples::MAX_ATTEMPTS;

/// The name under which [`crate::Descending`] is serialized.
const DESCENDING: &str = "quorate::Descending";

#[derive(Default)]
pub(super) struct Node {
    pub(super) form: Form,
    /// How often its type has refused the samples.
    pub(super) refusals: usize,
}

#[derive(Default)]
pub(super) enum Form {
    #[default]
    Unvisited,
    /// It contains itself, is nested too deeply, or cannot be a key.
    Untraceable,
    Scalar(&'static str),
    Bytes,
    Wrapper(&'static str, Box<Node>),
    List(Box<Node>),
    Fields(Members),
    Enum(Members),
}

/// The fields or the variants of a type.
pub(super) struct Members {
    pub(super) type_name: &'static str,
    /// As serde lists them, with aliases. A tuple has none.
    pub(super) names: &'static [&'static str],
    /// What the first names stand for. Aliases of one member have the same number.
    pub(super) identities: Vec<Option<u64>>,
    pub(super) nodes: Vec<Node>,
}

impl Members {
    pub(super) fn new(
        type_name: &'static str,
        names: &'static [&'static str],
        count: usize,
    ) -> Self {
        let nodes = std::iter::repeat_with(Node::default).take(count).collect();
        Self { type_name, names, identities: Vec::new(), nodes }
    }

    /// The next name to identify. That is needed only if there are more names than members.
    pub(super) fn unidentified(&self) -> Option<&'static str> {
        if self.nodes.len() >= self.names.len() {
            return None;
        }
        self.names.get(self.identities.len()).copied()
    }

    /// The name of each member, with its aliases.
    fn labels(&self) -> Vec<String> {
        let mut labels: Vec<String> = Vec::new();
        let mut previous = None;
        for (at, name) in self.names.iter().enumerate() {
            let identity = self.identities.get(at).copied().flatten();
            match labels.last_mut() {
                Some(label) if identity.is_some() && identity == previous => {
                    label.push('|');
                    label.push_str(name);
                }
                _ => labels.push((*name).to_owned()),
            }
            previous = identity;
        }
        labels.resize(self.nodes.len(), String::new());
        labels
    }
}

impl Node {
    /// Whether no run can get a value from it.
    pub(super) fn is_dead(&self) -> bool {
        self.refusals >= MAX_ATTEMPTS
            || match &self.form {
                Form::Untraceable => true,
                Form::Wrapper(_, inner) => inner.is_dead(),
                Form::Fields(fields) => fields.nodes.iter().any(Self::is_dead),
                Form::Enum(variants) => variants.nodes.iter().all(Self::is_dead),
                Form::Unvisited | Form::Scalar(_) | Form::Bytes | Form::List(_) => false,
            }
    }

    /// Whether another run may find out more about it.
    pub(super) fn is_open(&self) -> bool {
        self.refusals < MAX_ATTEMPTS
            && match &self.form {
                Form::Unvisited => true,
                Form::Wrapper(_, inner) | Form::List(inner) => inner.is_open(),
                Form::Fields(fields) => {
                    let last = fields.nodes.iter().position(Self::is_dead);
                    let reachable = last.map_or(&fields.nodes[..], |last| &fields.nodes[..=last]);
                    reachable.iter().any(Self::is_open) || fields.unidentified().is_some()
                }
                Form::Enum(variants) => {
                    variants.nodes.iter().any(Self::is_open) || variants.unidentified().is_some()
                }
                Form::Untraceable | Form::Scalar(_) | Form::Bytes => false,
            }
    }

    pub(super) fn shape(&self) -> Shape {
        let mut parts = Vec::new();
        self.flatten(&Place::default(), &mut parts);
        if let Some(last) = parts.iter().position(|part| part.kind == Kind::Unknown) {
            parts.truncate(last + 1);
        }
        Shape(parts)
    }

    fn flatten(&self, place: &Place, parts: &mut Vec<Part>) {
        match &self.form {
            Form::Unvisited | Form::Untraceable => parts.push(place.part(Kind::Unknown)),
            Form::Scalar(name) => parts.push(place.part(Kind::Scalar((*name).to_owned()))),
            Form::Bytes => {
                let byte = Place::default().part(Kind::Scalar("u8".to_owned()));
                parts.push(place.part(Kind::List(Shape(vec![byte]))));
            }
            Form::List(item) => parts.push(place.part(Kind::List(item.shape()))),
            Form::Wrapper(DESCENDING, inner) => {
                let place = Place { is_descending: !place.is_descending, ..place.clone() };
                inner.flatten(&place, parts);
            }
            Form::Wrapper(name, inner) => inner.flatten(&place.of_type(name), parts),
            Form::Fields(fields) => {
                for (label, node) in fields.labels().iter().zip(&fields.nodes) {
                    node.flatten(&place.field(label), parts);
                }
            }
            Form::Enum(variants) => {
                let all = variants.labels().into_iter().zip(&variants.nodes);
                let all = all.map(|(label, node)| Variant(label, node.shape())).collect();
                parts.push(place.of_type(variants.type_name).part(Kind::Enum(all)));
            }
        }
    }
}

/// Where a part is in its key.
#[derive(Clone, Default)]
struct Place {
    name: String,
    /// Whether `name` already tells it from its neighbours.
    is_named: bool,
    is_descending: bool,
}

impl Place {
    fn field(&self, label: &str) -> Self {
        let separator = if self.name.is_empty() || label.is_empty() { "" } else { "." };
        Self {
            name: format!("{}{separator}{label}", self.name),
            is_named: !label.is_empty(),
            is_descending: self.is_descending,
        }
    }

    /// In a tuple, only its type tells a `UserId` from a `TenantId`.
    fn of_type(&self, name: &str) -> Self {
        if self.is_named { self.clone() } else { self.field(name) }
    }

    fn part(&self, kind: Kind) -> Part {
        Part { name: self.name.clone(), is_descending: self.is_descending, kind }
    }
}
