//! `#[derive(Key)]`: the order and the shape of a key follow from the declaration of its type.

use crate::attributes::{options, text};
use crate::case;
use proc_macro2::{TokenStream, TokenTree};
use quote::{ToTokens, format_ident, quote};
use std::collections::BTreeSet;
use syn::ext::IdentExt;
use syn::{
    Attribute, Data, DataEnum, DeriveInput, Error, Fields, Ident, Path, Result, Token, Type,
    parse_quote,
};

const WAY_OUT: &str = "remove that, or wrap the type in `ByEncoding` instead of deriving `Key`";

pub(crate) fn derive(input: &DeriveInput) -> Result<TokenStream> {
    let mut codec: Path = parse_quote!(::quorate_runtime::codec);
    options(&input.attrs, "key", |name, meta| {
        if name != "crate" {
            return Err(meta.error("expected `crate`"));
        }
        codec = text(meta)?.parse()?;
        Ok(())
    })?;
    let names = Names::read(&input.attrs)?;
    let (describe, variants, ascending) = match &input.data {
        Data::Struct(data) => {
            let variant = Variant { path: quote!(Self), position: None, fields: &data.fields };
            (describe_struct(&input.ident, &names, &data.fields, &codec)?, vec![variant], quote!())
        }
        Data::Enum(data) => (
            describe_enum(&input.ident, &names, data, &codec)?,
            Variant::all(data)?,
            check_discriminants(&input.ident, data)?,
        ),
        Data::Union(_) => return Err(Error::new_spanned(&input.ident, "a union cannot be a key")),
    };
    let mut generics = input.generics.clone();
    for parameter in generics.type_params_mut() {
        parameter.bounds.push(parse_quote!(#codec::Key));
    }
    let (parameters, arguments, bounds) = generics.split_for_impl();
    let name = &input.ident;
    let compare = compare(&variants);
    let checks = variants.iter().map(|variant| variant.check_encoding(&codec));
    Ok(quote! {
        #ascending

        #[automatically_derived]
        impl #parameters #codec::Key for #name #arguments #bounds {
            fn describe(place: &mut #codec::unstable::Place<'_>) {
                place.derived::<Self>(|place| { #describe });
            }

            fn is_encoded_as_declared(&self) -> bool {
                match *self { #(#checks)* }
            }
        }

        #[automatically_derived]
        impl #parameters ::core::cmp::Ord for #name #arguments #bounds {
            #[allow(irrefutable_let_patterns)]
            fn cmp(&self, other: &Self) -> ::core::cmp::Ordering { #compare }
        }

        #[automatically_derived]
        impl #parameters ::core::cmp::PartialOrd for #name #arguments #bounds {
            fn partial_cmp(&self, other: &Self) -> ::core::option::Option<::core::cmp::Ordering> {
                ::core::option::Option::Some(::core::cmp::Ord::cmp(self, other))
            }
        }
    })
}

/// A struct, or a variant of an enum.
struct Variant<'a> {
    path: TokenStream,
    position: Option<u8>,
    fields: &'a Fields,
}

impl<'a> Variant<'a> {
    fn all(data: &'a DataEnum) -> Result<Vec<Self>> {
        let variant = |(at, variant): (usize, &'a syn::Variant)| {
            let name = &variant.ident;
            let too_many = |_| Error::new_spanned(name, "a key has at most 256 variants");
            let position = Some(u8::try_from(at).map_err(too_many)?);
            Ok(Self { path: quote!(Self::#name), position, fields: &variant.fields })
        };
        data.variants.iter().enumerate().map(variant).collect()
    }

    /// A pattern that borrows all fields, and the names that it gives them.
    fn pattern(&self, prefix: &str) -> (TokenStream, Vec<Ident>) {
        let names: Vec<_> =
            (0..self.fields.len()).map(|at| format_ident!("{prefix}_{at}")).collect();
        let path = &self.path;
        let members = self.fields.members();
        (quote!(#path { #(#members: ref #names),* }), names)
    }

    fn check_encoding(&self, codec: &Path) -> TokenStream {
        let (pattern, fields) = self.pattern("field");
        let position = self.position.iter();
        let declared = fields.iter().rev().fold(quote!(()), |rest, field| quote!((#field, #rest)));
        quote! {
            #pattern => #codec::key::to_vec(self) == #codec::key::to_vec(&(#(#position,)* #declared,))
                #(&& #codec::Key::is_encoded_as_declared(#fields))*,
        }
    }
}

fn compare(variants: &[Variant<'_>]) -> TokenStream {
    let positions = variants.iter().map(|Variant { path, position, .. }| {
        let position = position.unwrap_or(0);
        quote!(#path { .. } => #position,)
    });
    let by_fields = variants.iter().filter(|variant| !variant.fields.is_empty()).map(|variant| {
        let (own, own_fields) = variant.pattern("own");
        let (other, other_fields) = variant.pattern("other");
        quote! {
            if let (&#own, &#other) = (self, other) {
                return ::core::cmp::Ordering::Equal
                    #(.then_with(|| ::core::cmp::Ord::cmp(#own_fields, #other_fields)))*;
            }
        }
    });
    quote! {
        #(#by_fields)*
        let position = |key: &Self| -> u8 { match *key { #(#positions)* } };
        ::core::cmp::Ord::cmp(&position(self), &position(other))
    }
}

fn describe_struct(
    name: &Ident,
    names: &Names,
    fields: &Fields,
    codec: &Path,
) -> Result<TokenStream> {
    let only_type =
        if fields.len() == 1 { fields.iter().next().map(|field| &field.ty) } else { None };
    let spelt = |it: &Type| it.to_token_stream().to_string();
    if let Some(into) = names.into.as_ref().filter(|it| only_type.map(spelt) != Some(spelt(it))) {
        let message = format!("with `into`, keys would not sort by their fields: {WAY_OUT}");
        return Err(Error::new_spanned(into, message));
    }
    let by_fields = describe_fields(fields, names.rename_all.as_deref(), codec)?;
    Ok(match only_type {
        Some(only) if names.is_transparent => quote!(<#only as #codec::Key>::describe(place);),
        Some(only) if matches!(fields, Fields::Unnamed(_)) => {
            let name = names.rename.clone().unwrap_or_else(|| name.unraw().to_string());
            quote!(place.newtype(#name, <#only as #codec::Key>::describe);)
        }
        _ => by_fields,
    })
}

fn describe_enum(
    name: &Ident,
    names: &Names,
    data: &DataEnum,
    codec: &Path,
) -> Result<TokenStream> {
    if let Some(into) = &names.into {
        let message = format!("with `into`, keys would not sort by their variants: {WAY_OUT}");
        return Err(Error::new_spanned(into, message));
    }
    let mut variants = Vec::new();
    for variant in &data.variants {
        let own = Names::read(&variant.attrs)?;
        let label = own
            .label(case::variant(&variant.ident.unraw().to_string(), names.rename_all.as_deref()));
        let rule = own.rename_all.as_ref().or(names.rename_all_fields.as_ref());
        let fields = describe_fields(&variant.fields, rule.map(String::as_str), codec)?;
        variants.push(quote!((#label, |place| { #fields })));
    }
    let name = names.rename.clone().unwrap_or_else(|| name.unraw().to_string());
    Ok(quote!(place.variants(#name, &[#(#variants),*]);))
}

fn describe_fields(fields: &Fields, rule: Option<&str>, codec: &Path) -> Result<TokenStream> {
    let mut code = quote!(let _ = &place;);
    for field in fields {
        let names = Names::read(&field.attrs)?;
        let name = field.ident.as_ref().map(|name| case::field(&name.unraw().to_string(), rule));
        let label = name.map(|name| names.label(name)).unwrap_or_default();
        let key = &field.ty;
        code.extend(quote!(place.field(#label, <#key as #codec::Key>::describe);));
    }
    Ok(code)
}

/// Rust orders the variants by their discriminants, and the store by their positions. The two must agree.
fn check_discriminants(name: &Ident, data: &DataEnum) -> Result<TokenStream> {
    let Some(explicit) = data.variants.iter().find(|variant| variant.discriminant.is_some()) else {
        return Ok(quote!());
    };
    let message = "the variants of a key sort by their positions, so their discriminants have to \
                   ascend: remove the discriminants, or wrap the type in `ByEncoding` instead of deriving `Key`";
    if data.variants.iter().any(|variant| !variant.fields.is_empty()) {
        return Err(Error::new_spanned(explicit, message));
    }
    let earlier = data.variants.iter().map(|variant| &variant.ident);
    let later = earlier.clone().skip(1);
    Ok(
        quote!(const _: () = { #(assert!((#name::#earlier as i128) < #name::#later as i128, #message);)* };),
    )
}

/// The attributes of serde that a key may have.
#[derive(Default)]
struct Names {
    rename: Option<String>,
    rename_all: Option<String>,
    rename_all_fields: Option<String>,
    aliases: BTreeSet<String>,
    /// Whether the type is read as another one, which has no name of its own.
    is_transparent: bool,
    into: Option<Type>,
}

impl Names {
    fn read(attributes: &[Attribute]) -> Result<Self> {
        let mut names = Self::default();
        options(attributes, "serde", |name, meta| {
            match name {
                "rename" => names.rename = Some(text(meta)?.value()),
                "rename_all" => names.rename_all = Some(text(meta)?.value()),
                "rename_all_fields" => names.rename_all_fields = Some(text(meta)?.value()),
                "alias" => names.aliases.extend([text(meta)?.value()]),
                "into" => names.into = Some(text(meta)?.parse()?),
                "transparent" | "from" | "try_from" => names.is_transparent = true,
                "default"
                | "deny_unknown_fields"
                | "bound"
                | "crate"
                | "expecting"
                | "deserialize_with" => {}
                _ => {
                    return Err(meta.error(format!(
                        "with `{name}`, the stored keys may not sort as their fields do: {WAY_OUT}"
                    )));
                }
            }
            while !meta.input.is_empty() && !meta.input.peek(Token![,]) {
                meta.input.parse::<TokenTree>()?;
            }
            Ok(())
        })?;
        Ok(names)
    }

    /// The name and its aliases, as a shape lists them.
    fn label(&self, name: String) -> String {
        let mut all = self.aliases.clone();
        all.insert(self.rename.clone().unwrap_or(name));
        Vec::from_iter(all).join("|")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_type_that_would_sort_wrongly_is_refused_with_the_wrapper() {
        let inputs: [DeriveInput; 6] = [
            parse_quote!(
                struct A(#[serde(with = "hex")] u64);
            ),
            parse_quote!(
                struct A {
                    a: u8,
                    #[serde(skip)]
                    b: u8,
                }
            ),
            parse_quote!(
                #[serde(into = "String")]
                struct A(u64);
            ),
            parse_quote!(
                #[serde(into = "u8")]
                enum A {
                    B,
                    C,
                }
            ),
            parse_quote!(
                #[serde(untagged)]
                enum A {
                    B(u8),
                    C(String),
                }
            ),
            parse_quote!(
                #[repr(u8)]
                enum A {
                    B(u8) = 2,
                    C = 1,
                }
            ),
        ];
        for input in inputs {
            let refusal = derive(&input).unwrap_err().to_string();
            assert!(refusal.contains("`ByEncoding`"), "{refusal}");
        }
    }
}
