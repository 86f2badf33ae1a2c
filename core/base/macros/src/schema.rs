//! `#[derive(Schema)]`.

use crate::attributes::{FieldOptions, Serde, TypeOptions, description};
use crate::case;
use proc_macro2::TokenStream;
use quote::{quote, quote_spanned};
use syn::ext::IdentExt;
use syn::spanned::Spanned;
use syn::{
    Data, DataEnum, DeriveInput, Error, Expr, ExprLit, Field, Fields, Lit, Path, Result,
    parse_quote,
};

pub(crate) fn derive(input: &DeriveInput) -> Result<TokenStream> {
    implement(input, &TypeOptions::read(&input.attrs)?, &[])
}

/// Implements `HasSchema`, without the fields that have one of the `common` names.
pub(crate) fn implement(
    input: &DeriveInput,
    options: &TypeOptions,
    common: &[&str],
) -> Result<TokenStream> {
    let (resources, serde) = (&options.resources, Serde::read(&input.attrs)?);
    let schema = match &input.data {
        Data::Struct(data) if !serde.is_custom => of_struct(&data.fields, &serde, options, common)?,
        Data::Enum(data) if !serde.is_custom => Some(of_enum(data, &serde, resources)?),
        Data::Enum(_) if serde.tag.is_some() || serde.is_untagged => Some(union(&serde, resources)),
        _ => None,
    };
    let schema = schema.unwrap_or_else(|| quote!(#resources::derive::any()));
    let (name, description) = (&input.ident, description(&input.attrs));
    let mut generics = input.generics.clone();
    for parameter in generics.type_params_mut() {
        parameter.bounds.push(parse_quote!(#resources::HasSchema));
    }
    let (parameters, arguments, bounds) = generics.split_for_impl();
    Ok(quote! {
        #[automatically_derived]
        impl #parameters #resources::HasSchema for #name #arguments #bounds {
            fn schema() -> #resources::derive::Value {
                #resources::derive::unless_recursive::<Self>(|| {
                    #resources::derive::described(#schema, #description)
                })
            }
        }
    })
}

fn union(of_type: &Serde, resources: &Path) -> TokenStream {
    match &of_type.tag {
        Some(tag) => quote!(#resources::derive::union(::core::option::Option::Some(#tag))),
        None => quote!(#resources::derive::union(::core::option::Option::None)),
    }
}

fn of_enum(data: &DataEnum, of_type: &Serde, resources: &Path) -> Result<TokenStream> {
    let mut names = Vec::new();
    for variant in &data.variants {
        let serde = Serde::read(&variant.attrs)?;
        if serde.is_skipped {
            continue;
        }
        if serde.is_custom || !matches!(variant.fields, Fields::Unit) {
            return Ok(union(of_type, resources));
        }
        let own =
            || case::variant(&variant.ident.unraw().to_string(), of_type.rename_all.as_deref());
        names.push(serde.rename.unwrap_or_else(own));
        names.extend(serde.aliases.iter().map(syn::LitStr::value));
    }
    Ok(quote!(#resources::derive::names(&[#(#names),*])))
}

/// `None` for tuples and unit structs.
fn of_struct(
    fields: &Fields,
    of_type: &Serde,
    options: &TypeOptions,
    common: &[&str],
) -> Result<Option<TokenStream>> {
    let resources = &options.resources;
    if of_type.is_transparent || !matches!(fields, Fields::Named(_)) {
        let Some(only) = fields.iter().next().filter(|_| fields.len() == 1) else {
            return Ok(None);
        };
        let (serde, own) = (Serde::read(&only.attrs)?, FieldOptions::read(&only.attrs)?);
        let field = of_field(only, &serde, &own, of_type, resources);
        return Ok(Some(quote!(#field.build())));
    }
    let (mut calls, mut names, mut former) = (Vec::new(), Vec::new(), options.removed.clone());
    for (field, ident) in fields.iter().filter_map(|field| Some((field, field.ident.as_ref()?))) {
        let (serde, own) = (Serde::read(&field.attrs)?, FieldOptions::read(&field.attrs)?);
        if let Some(alias) = serde.aliases.first() {
            let message = "use `#[schema(renamed_from = \"…\")]`, so that earlier releases can read the field";
            return Err(Error::new(alias.span(), message));
        }
        let spelled = || case::field(&ident.unraw().to_string(), of_type.rename_all.as_deref());
        let name = serde.rename.clone().unwrap_or_else(spelled);
        if serde.is_skipped || common.contains(&name.as_str()) {
            continue;
        }
        let field = of_field(field, &serde, &own, of_type, resources);
        calls.push(match serde.is_flattened {
            true => quote!(.flatten(#field)),
            false => quote!(.field(#name, #field)),
        });
        names.push(name);
        former.extend(own.renamed_from);
    }
    for name in former {
        if names.contains(&name.value()) {
            let message =
                "another field has or had this name, and stored objects would confuse them";
            return Err(Error::new(name.span(), message));
        }
        names.push(name.value());
    }
    let removed = &options.removed;
    Ok(Some(
        quote!(#resources::derive::Struct::default() #(#calls)* #(.removed(#removed))* .build()),
    ))
}

fn of_field(
    field: &Field,
    serde: &Serde,
    own: &FieldOptions,
    of_type: &Serde,
    resources: &Path,
) -> TokenStream {
    let ty = &field.ty;
    let mut built = match own.is_any || serde.is_custom {
        true => quote!(#resources::derive::Field::any()),
        false => quote_spanned!(ty.span()=> #resources::derive::Field::of::<#ty>()),
    };
    let description = description(&field.attrs);
    if !description.is_empty() {
        built.extend(quote!(.keyword("description", #description)));
    }
    built.extend(own.limits.iter().map(|(name, value)| quote!(.keyword(#name, #value))));
    built.extend(own.renamed_from.iter().map(|former| quote!(.renamed_from(#former))));
    let ident = &field.ident;
    let by_serde = match (&serde.default, &of_type.default) {
        (Some(function), _) => Some(quote!(#function())),
        (None, Some(function)) if ident.is_some() => Some(quote!({
            let all: Self = #function();
            all.#ident
        })),
        _ => None,
    };
    built.extend(match (&own.default, by_serde) {
        (Some(Expr::Lit(ExprLit { lit: Lit::Str(text), .. })), _) => {
            quote!(.with_default::<#ty>(&::core::convert::From::from(#text)))
        }
        (Some(value), _) => quote!(.with_default::<#ty>(&(#value))),
        (None, Some(_)) if serde.is_custom || serde.is_omitted => quote!(.optional()),
        (None, Some(value)) => quote!(.with_default::<#ty>(&#value)),
        (None, None) => TokenStream::new(),
    });
    built
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attributes_that_would_lose_stored_values_are_refused() {
        for (input, words) in [
            (
                parse_quote!(
                    struct A {
                        #[serde(alias = "a")]
                        b: u8,
                    }
                ),
                "renamed_from",
            ),
            (
                parse_quote!(
                    struct A {
                        #[serde(rename(serialize = "a"))]
                        b: u8,
                    }
                ),
                "one name",
            ),
            (
                parse_quote!(
                    struct A {
                        a: u8,
                        #[schema(renamed_from = "a")]
                        b: u8,
                    }
                ),
                "this name",
            ),
            (
                parse_quote!(
                    #[schema(removed = "a")]
                    struct A {
                        a: u8,
                    }
                ),
                "this name",
            ),
            (
                parse_quote!(
                    struct A {
                        #[schema(renamed = "a")]
                        b: u8,
                    }
                ),
                "`renamed_from`",
            ),
        ] {
            let error = derive(&input).unwrap_err().to_string();
            assert!(error.contains(words), "{error}");
        }
    }
}
