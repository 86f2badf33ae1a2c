//! `#[derive(Kind)]`.

use crate::attributes::{TypeOptions, options, text};
use crate::{case, schema};
use proc_macro2::TokenStream;
use quote::quote;
use syn::meta::ParseNestedMeta;
use syn::{Data, DataStruct, DeriveInput, Error, Expr, Fields, Path, Result, Type};

/// The fields that every object has, and that a kind's schema leaves out.
const COMMON: [&str; 3] = ["apiVersion", "kind", "metadata"];

/// What `#[kind(…)]` says.
#[derive(Default)]
struct KindOptions {
    group: Option<String>,
    version: Option<String>,
    kind: Option<String>,
    plural: Option<String>,
    is_cluster_scoped: bool,
    validate: Option<Expr>,
    served: Vec<Type>,
    storage: Option<Type>,
    resources: Option<Path>,
    /// Calls of `KindBuilder`.
    calls: Vec<TokenStream>,
}

pub(crate) fn derive(input: &DeriveInput) -> Result<TokenStream> {
    let name = &input.ident;
    if !matches!(input.data, Data::Struct(DataStruct { fields: Fields::Named(_), .. })) {
        return Err(Error::new(
            name.span(),
            "a kind is a struct with fields such as `metadata` and `spec`",
        ));
    }
    let (own, mut of_type) = (KindOptions::read(input)?, TypeOptions::read(&input.attrs)?);
    let (Some(group), Some(version)) = (&own.group, &own.version) else {
        let message = "add `#[kind(group = \"example.dev\", version = \"v1\")]`";
        return Err(Error::new(name.span(), message));
    };
    of_type.resources = own.resources.unwrap_or(of_type.resources);
    let (schema, resources) = (schema::implement(input, &of_type, &COMMON)?, &of_type.resources);
    let kind = own.kind.unwrap_or_else(|| name.to_string());
    let plural = own.plural.unwrap_or_else(|| case::plural(&kind));
    let (namespaced, calls) = (!own.is_cluster_scoped, &own.calls);
    let (validate, served, storage) =
        (own.validate.as_slice(), &own.served, own.storage.as_slice());
    let others = served.iter().chain(storage);
    Ok(quote! {
        #schema

        #[automatically_derived]
        impl #resources::Kind for #name {
            const GROUP: &'static str = #group;
            const VERSION: &'static str = #version;
            const KIND: &'static str = #kind;
            const PLURAL: &'static str = #plural;
            const NAMESPACED: bool = #namespaced;
            const OTHER_VERSIONS: &'static [&'static str] = &[#(<#others as #resources::Kind>::VERSION),*];

            fn extend_info(info: #resources::KindInfo) -> #resources::KindInfo {
                #resources::derive::KindBuilder::new(info, <Self as #resources::HasSchema>::schema())
                    #(#calls)*
                    #(.validate(|object, old| #resources::derive::validate::<Self>(object, old, #validate)))*
                    #(.version::<Self, #served>(false))*
                    #(.version::<Self, #storage>(true))*
                    .build()
            }
        }
    })
}

impl KindOptions {
    fn read(input: &DeriveInput) -> Result<Self> {
        let mut read = Self::default();
        options(&input.attrs, "kind", |name, meta| {
            match name {
                "group" => read.group = Some(text(meta)?.value()),
                "version" => read.version = Some(text(meta)?.value()),
                "kind" => read.kind = Some(text(meta)?.value()),
                "plural" => read.plural = Some(text(meta)?.value()),
                "cluster_scoped" => read.is_cluster_scoped = true,
                "short_name" | "category" => {
                    let (method, value) = (&meta.path, text(meta)?);
                    read.calls.push(quote!(.#method(#value)));
                }
                "column" => read.calls.push(column(meta)?),
                "validate" => read.validate = Some(meta.value()?.parse()?),
                "served" => read.served.push(meta.value()?.parse()?),
                "storage" if read.storage.is_some() => {
                    return Err(
                        meta.error("objects are stored in one version: use `served` for others")
                    );
                }
                "storage" => read.storage = Some(meta.value()?.parse()?),
                "crate" => read.resources = Some(text(meta)?.parse()?),
                _ => {
                    return Err(meta.error(
                        "expected one of `group`, `version`, `kind`, `plural`, `cluster_scoped`, `short_name`, \
                         `category`, `column`, `validate`, `served`, `storage`, `crate`",
                    ));
                }
            }
            Ok(())
        })?;
        Ok(read)
    }
}

fn column(meta: &ParseNestedMeta<'_>) -> Result<TokenStream> {
    let (mut name, mut path, mut is_wide) = (None, None, false);
    meta.parse_nested_meta(|option| {
        match option.path.require_ident()?.to_string().as_str() {
            "name" => name = Some(text(&option)?),
            "path" => path = Some(text(&option)?),
            "wide" => is_wide = true,
            _ => return Err(option.error("expected `name`, `path` or `wide`")),
        }
        Ok(())
    })?;
    match (name, path) {
        (Some(name), Some(path)) => Ok(quote!(.column(#name, #path, #is_wide))),
        _ => Err(meta.error("expected `column(name = \"Phase\", path = \".status.phase\")`")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use syn::parse_quote;

    #[test]
    fn a_mistake_in_the_attribute_says_what_to_write() {
        for (input, words) in [
            (
                parse_quote!(
                    struct A {}
                ),
                "group = ",
            ),
            (
                parse_quote!(
                    enum A {}
                ),
                "a struct",
            ),
            (
                parse_quote!(
                    #[kind(namespaced)]
                    struct A {}
                ),
                "`cluster_scoped`",
            ),
            (
                parse_quote!(
                    #[kind(column(name = "A"))]
                    struct A {}
                ),
                "path = ",
            ),
            (
                parse_quote!(
                    #[kind(storage = B, storage = C)]
                    struct A {}
                ),
                "one version",
            ),
        ] {
            let error = derive(&input).unwrap_err().to_string();
            assert!(error.contains(words), "{error}");
        }
    }
}
