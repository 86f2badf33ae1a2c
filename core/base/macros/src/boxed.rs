//! `#[async_impl]` and `#[boxed]`: both move the body of an async method behind a plain function that boxes its future.
//!
//! That function has no where-clauses; a parameter implies its bounds instead. Under where-clauses about lifetimes, such as
//! those of `#[async_trait]`, rustc does not cache its proofs that types are `Send` (rust-lang/rust#157595), and repeats them
//! for each method through all of Kubernetes' types.

use proc_macro2::{Span, TokenStream};
use quote::{format_ident, quote};
use syn::visit_mut::{self, VisitMut};
use syn::{
    FnArg, ImplItem, ImplItemFn, ItemImpl, Lifetime, Pat, ReturnType, Signature, Visibility,
    parse_quote,
};

/// Gives the async methods of a trait's impl the signatures that `#[async_trait]` has declared.
pub(crate) fn trait_impl(mut block: ItemImpl) -> syn::Result<TokenStream> {
    let Some(name) = block.trait_.as_ref().and_then(|(path, _)| path.segments.last()) else {
        return Err(syn::Error::new_spanned(&block.self_ty, "expected the impl of a trait"));
    };
    let prefix = name.ident.to_string().to_lowercase();
    let mut inherent = TokenStream::new();
    for item in &mut block.items {
        if let ImplItem::Fn(method) = item
            && method.sig.asyncness.is_some()
        {
            let Moved { functions, call, signature } = move_body(method, &prefix)?;
            (method.sig, method.block) = (signature, parse_quote!({ #call }));
            inherent.extend(functions);
        }
    }
    let (attributes, target) = (&block.attrs, &block.self_ty);
    let (generics, _, bounds) = block.generics.split_for_impl();
    Ok(quote! {
        #block
        #(#attributes)*
        impl #generics #target #bounds { #inherent }
    })
}

/// Lets an inherent async method await its boxed body.
pub(crate) fn method(mut method: ImplItemFn) -> syn::Result<TokenStream> {
    let Moved { functions, call, .. } = move_body(&mut method, "inherent")?;
    method.block = parse_quote!({ #call.await });
    Ok(quote!(#method #functions))
}

struct Moved {
    /// The inherent functions that have the body, and box it.
    functions: TokenStream,
    /// What returns the boxed future.
    call: TokenStream,
    /// The method's signature as `#[async_trait]` writes it.
    signature: Signature,
}

/// Leaves the method with plain names for parameters, and without the attributes that act on its body.
fn move_body(method: &mut ImplItemFn, prefix: &str) -> syn::Result<Moved> {
    if !method.sig.generics.params.is_empty() {
        return Err(syn::Error::new_spanned(
            &method.sig.generics,
            "expected no generic parameters",
        ));
    }
    let name = method.sig.ident.clone();
    let (body, boxed) =
        (format_ident!("__{prefix}_{name}"), format_ident!("__{prefix}_{name}_boxed"));
    let is_among = |attribute: &syn::Attribute, names: &[&str]| {
        names.iter().any(|name| attribute.path().is_ident(name))
    };
    let mut original = method.clone();
    (original.vis, original.sig.ident) = (Visibility::Inherited, body.clone());
    original.attrs.retain(|it| !is_among(it, &["doc"]));
    method.attrs.retain(|it| is_among(it, &["doc", "allow", "cfg"]));
    let shared = method.attrs.iter().filter(|it| is_among(it, &["allow", "cfg"]));

    let arguments: Vec<_> = method.sig.inputs.iter_mut().enumerate().map(plain_name).collect();
    let (mut inputs, mut elided) = (Vec::from_iter(method.sig.inputs.clone()), Elided::default());
    inputs.iter_mut().for_each(|input| elided.visit_fn_arg_mut(input));
    let lifetimes = elided.0;
    let output = match &method.sig.output {
        ReturnType::Default => quote!(()),
        ReturnType::Type(_, output) => quote!(#output),
    };
    let future = quote! {
        ::core::pin::Pin<Box<dyn ::core::future::Future<Output = #output> + Send + 'async_trait>>
    };
    Ok(Moved {
        functions: quote! {
            #original
            #(#shared)*
            #[allow(clippy::too_many_arguments, clippy::type_complexity, reason = "generated")]
            fn #boxed<#(#lifetimes,)* 'async_trait>(
                #(#inputs,)* _: [&'async_trait (#(&#lifetimes (),)* Self,); 0]
            ) -> #future {
                Box::pin(Self::#body(#(#arguments),*))
            }
        },
        call: quote!(Self::#boxed(#(#arguments,)* [])),
        signature: parse_quote! {
            fn #name<#(#lifetimes,)* 'async_trait>(#(#inputs),*) -> #future
            where #(#lifetimes: 'async_trait,)* Self: 'async_trait
        },
    })
}

/// Replaces a parameter's pattern by a name, which it returns.
fn plain_name((position, input): (usize, &mut FnArg)) -> TokenStream {
    match input {
        FnArg::Receiver(receiver) => {
            receiver.mutability = None;
            let token = receiver.self_token;
            quote!(#token)
        }
        FnArg::Typed(parameter) => {
            let name = match &*parameter.pat {
                Pat::Ident(pattern) => pattern.ident.clone(),
                _ => format_ident!("argument{position}"),
            };
            *parameter.pat = parse_quote!(#name);
            quote!(#name)
        }
    }
}

/// Names elided lifetimes, in the same order as `#[async_trait]`.
#[derive(Default)]
struct Elided(Vec<Lifetime>);

impl Elided {
    fn name(&mut self) -> Lifetime {
        let lifetime = Lifetime::new(&format!("'life{}", self.0.len()), Span::call_site());
        self.0.push(lifetime.clone());
        lifetime
    }
}

impl VisitMut for Elided {
    fn visit_receiver_mut(&mut self, receiver: &mut syn::Receiver) {
        match &mut receiver.kind {
            syn::ReceiverKind::Reference(_, lifetime, _) => *lifetime = Some(self.name()),
            syn::ReceiverKind::Typed(_, explicit) => self.visit_type_mut(explicit),
            _ => {}
        }
    }

    fn visit_type_reference_mut(&mut self, reference: &mut syn::TypeReference) {
        reference.lifetime.get_or_insert_with(|| self.name());
        visit_mut::visit_type_reference_mut(self, reference);
    }

    fn visit_lifetime_mut(&mut self, lifetime: &mut Lifetime) {
        if lifetime.ident == "_" {
            *lifetime = self.name();
        }
    }
}
