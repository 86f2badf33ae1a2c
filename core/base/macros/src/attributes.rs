//! Reads doc comments, `#[serde(…)]` and `#[schema(…)]`.

use crate::case;
use proc_macro2::TokenTree;
use syn::meta::ParseNestedMeta;
use syn::{
    Attribute, Expr, ExprLit, ExprPath, Lit, LitStr, Meta, Path, Result, Token, parse_quote,
};

/// The attributes of a field that are keywords of its schema.
const LIMITS: [&str; 7] =
    ["minimum", "maximum", "min_length", "max_length", "min_items", "max_items", "pattern"];

/// Calls a function with the name of each option in the attributes of one name.
pub(crate) fn options(
    attributes: &[Attribute],
    name: &str,
    mut read: impl FnMut(&str, &ParseNestedMeta<'_>) -> Result<()>,
) -> Result<()> {
    for attribute in attributes.iter().filter(|attribute| attribute.path().is_ident(name)) {
        attribute.parse_nested_meta(|meta| read(&meta.path.require_ident()?.to_string(), &meta))?;
    }
    Ok(())
}

/// The value of an option, in quotes.
pub(crate) fn text(meta: &ParseNestedMeta<'_>) -> Result<LitStr> {
    meta.value()?.parse()
}

/// The doc comment, with each paragraph in one line.
pub(crate) fn description(attributes: &[Attribute]) -> String {
    let line = |attribute: &Attribute| match &attribute.meta {
        Meta::NameValue(doc) if doc.path.is_ident("doc") => match &doc.value {
            Expr::Lit(ExprLit { lit: Lit::Str(line), .. }) => Some(line.value().trim().to_owned()),
            _ => None,
        },
        _ => None,
    };
    let lines: Vec<String> = attributes.iter().filter_map(line).collect();
    let paragraphs = lines.split(String::is_empty).filter(|lines| !lines.is_empty());
    paragraphs.map(|lines| lines.join(" ")).collect::<Vec<_>>().join("\n\n")
}

/// What `#[serde(…)]` says about a type, a field or a variant.
#[derive(Default)]
pub(crate) struct Serde {
    pub(crate) rename: Option<String>,
    pub(crate) rename_all: Option<String>,
    pub(crate) aliases: Vec<LitStr>,
    /// The function that returns the default.
    pub(crate) default: Option<ExprPath>,
    pub(crate) is_skipped: bool,
    /// Whether it may be left out when it is serialized.
    pub(crate) is_omitted: bool,
    pub(crate) is_flattened: bool,
    pub(crate) is_transparent: bool,
    /// The field that names the variant.
    pub(crate) tag: Option<String>,
    pub(crate) is_untagged: bool,
    /// Whether its JSON does not follow from its type.
    pub(crate) is_custom: bool,
}

impl Serde {
    pub(crate) fn read(attributes: &[Attribute]) -> Result<Self> {
        let mut serde = Self::default();
        options(attributes, "serde", |name, meta| {
            let has_value = meta.input.peek(Token![=]);
            match name {
                "rename" | "rename_all" if !has_value => {
                    return Err(
                        meta.error("a stored object is read as it was written: use one name")
                    );
                }
                "rename" => serde.rename = Some(text(meta)?.value()),
                "rename_all" => serde.rename_all = Some(text(meta)?.value()),
                "alias" => serde.aliases.push(text(meta)?),
                "default" if has_value => serde.default = Some(text(meta)?.parse()?),
                "default" => serde.default = Some(parse_quote!(::core::default::Default::default)),
                "skip" | "skip_deserializing" => serde.is_skipped = true,
                "skip_serializing" | "skip_serializing_if" => serde.is_omitted = true,
                "flatten" => serde.is_flattened = true,
                "transparent" => serde.is_transparent = true,
                "with" | "serialize_with" | "deserialize_with" | "from" | "try_from" | "into"
                | "other" => serde.is_custom = true,
                "tag" => (serde.tag, serde.is_custom) = (Some(text(meta)?.value()), true),
                "untagged" => (serde.is_untagged, serde.is_custom) = (true, true),
                _ => {}
            }
            while !meta.input.is_empty() && !meta.input.peek(Token![,]) {
                meta.input.parse::<TokenTree>()?;
            }
            Ok(())
        })?;
        Ok(serde)
    }
}

/// What `#[schema(…)]` says about a type.
pub(crate) struct TypeOptions {
    /// The path of `quorate-resources`.
    pub(crate) resources: Path,
    pub(crate) removed: Vec<LitStr>,
}

impl TypeOptions {
    pub(crate) fn read(attributes: &[Attribute]) -> Result<Self> {
        let mut read = Self { resources: parse_quote!(::quorate::resources), removed: Vec::new() };
        options(attributes, "schema", |name, meta| {
            match name {
                "crate" => read.resources = text(meta)?.parse()?,
                "removed" => read.removed.push(text(meta)?),
                _ => return Err(meta.error("expected `removed` or `crate`")),
            }
            Ok(())
        })?;
        Ok(read)
    }
}

/// What `#[schema(…)]` says about a field.
#[derive(Default)]
pub(crate) struct FieldOptions {
    pub(crate) default: Option<Expr>,
    pub(crate) renamed_from: Option<LitStr>,
    pub(crate) is_any: bool,
    /// Keywords of the schema, with their values.
    pub(crate) limits: Vec<(String, Expr)>,
}

impl FieldOptions {
    pub(crate) fn read(attributes: &[Attribute]) -> Result<Self> {
        let mut read = Self::default();
        options(attributes, "schema", |name, meta| {
            match name {
                "default" => read.default = Some(meta.value()?.parse()?),
                "renamed_from" => read.renamed_from = Some(text(meta)?),
                "any" => read.is_any = true,
                _ if LIMITS.contains(&name) => {
                    read.limits
                        .push((case::field(name, Some("camelCase")), meta.value()?.parse()?));
                }
                _ => {
                    let limits = LIMITS.join("`, `");
                    return Err(meta.error(format!(
                        "expected one of `default`, `renamed_from`, `any`, `{limits}`"
                    )));
                }
            }
            Ok(())
        })?;
        Ok(read)
    }
}
