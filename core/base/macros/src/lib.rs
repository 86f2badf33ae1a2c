//! The attribute `#[quorate::main]`, and the derives `Kind` and `Schema`.
//!
//! `quorate` re-exports them. The macros only generate calls: `quorate::run` and `quorate-resources` do the work.

mod attributes;
mod boxed;
mod case;
mod fault;
mod key;
mod kind;
mod schema;

use fault::Fault;
use proc_macro::{Delimiter, Group, Ident, Literal, Punct, Spacing, Span, TokenStream, TokenTree};

/// Runs an async `main` on a tokio runtime with one thread per core. `#[tokio::main]` works as well.
///
/// An error that it returns is printed with its causes, and the program exits with code 1.
///
/// `fn main() -> std::process::ExitCode { quorate::run(async { … }) }` is the same without a macro.
#[proc_macro_attribute]
pub fn main(arguments: TokenStream, function: TokenStream) -> TokenStream {
    let tokens: Vec<TokenTree> = function.into_iter().collect();
    let texts: Vec<String> = tokens.iter().map(ToString::to_string).collect();
    let fault = match arguments.into_iter().next() {
        Some(argument) => Some((fault::ARGUMENTS, argument.span())),
        None => fault::find(&texts).map(|Fault { at, message }| {
            (message, tokens.get(at).map_or_else(Span::call_site, TokenTree::span))
        }),
    };
    let Some((message, span)) = fault else { return wrap(tokens) };
    let mut error = compile_error(message, span);
    if texts.windows(2).any(|pair| pair == ["fn", "main"]) {
        // Otherwise the compiler would also report a missing main function.
        error.extend(self::tokens("fn main() {}"));
    }
    error
}

/// For Quorate's own crates: `#[async_trait]` for the impl of a trait for a local type, but quicker to compile.
#[doc(hidden)]
#[proc_macro_attribute]
pub fn async_impl(_: TokenStream, block: TokenStream) -> TokenStream {
    let block = syn::parse_macro_input!(block);
    boxed::trait_impl(block).unwrap_or_else(syn::Error::into_compile_error).into()
}

/// For Quorate's own crates: compiles an inherent async method once, at the price of an allocation for each call. Otherwise
/// every crate that awaits it compiles it again, with all that it awaits or spawns.
#[doc(hidden)]
#[proc_macro_attribute]
pub fn boxed(_: TokenStream, method: TokenStream) -> TokenStream {
    let method = syn::parse_macro_input!(method);
    boxed::method(method).unwrap_or_else(syn::Error::into_compile_error).into()
}

/// Makes a struct a kind, with a schema, defaults, validation and columns.
///
/// The struct has the fields `metadata`, `spec` and, for the status subresource, `status`. Their types derive
/// [`Schema`](derive@Schema), whose attributes the struct may use too.
///
/// | `#[kind(…)]` | meaning |
/// |---|---|
/// | `group = "example.dev"`, `version = "v1"` | the `apiVersion`; required |
/// | `kind = "Build"`, `plural = "builds"` | the names, if they are not those of the struct |
/// | `cluster_scoped` | its objects are in no namespace |
/// | `short_name = "b"`, `category = "ci"` | more names for `kubectl get`; repeatable |
/// | `column(name = "Phase", path = ".status.phase")` | a column between name and age, with `wide` only for `-o wide`; repeatable |
/// | `validate = Self::validate` | a `fn(&Self, Option<&Self>) -> Vec<FieldError>`, which gets the object and its former state |
/// | `served = v1::Build` | another version, with `From` in both directions; repeatable |
/// | `storage = v1::Build` | the same, and objects are stored in that version |
/// | `crate = "quorate_resources"` | the path of that crate, if it is not `quorate::resources` |
#[proc_macro_derive(Kind, attributes(kind, schema))]
pub fn derive_kind(input: TokenStream) -> TokenStream {
    let input = syn::parse_macro_input!(input);
    kind::derive(&input).unwrap_or_else(syn::Error::into_compile_error).into()
}

/// Derives the OpenAPI schema of a type in a [`Kind`](derive@Kind), from its fields, its doc comments and its
/// `#[serde(…)]` attributes. Defaults are computed once, when the kind is registered.
///
/// | `#[schema(…)]` on a field | meaning |
/// |---|---|
/// | `default = 3` | the value if it is missing, also in stored objects; `#[serde(default)]` does the same |
/// | `renamed_from = "repo"` | its name in earlier releases, under which it stays stored and is still accepted |
/// | `minimum`, `maximum`, `min_length`, `max_length`, `min_items`, `max_items`, `pattern` | limits of its value |
/// | `any` | its type has no schema, for example because it is from another crate |
///
/// | `#[schema(…)]` on the type | meaning |
/// |---|---|
/// | `removed = "cache"` | a field of earlier releases, which writes drop from stored objects; repeatable |
/// | `crate = "quorate_resources"` | the path of that crate, if it is not `quorate::resources` |
///
/// The schema of an enum with data allows any value, which the Rust type then checks. Attributes of the types
/// within such an enum have no effect. An apply of another variant replaces the stored one.
#[proc_macro_derive(Schema, attributes(schema))]
pub fn derive_schema(input: TokenStream) -> TokenStream {
    let input = syn::parse_macro_input!(input);
    schema::derive(&input).unwrap_or_else(syn::Error::into_compile_error).into()
}

/// A main function that contains the async one unchanged, and runs it.
/// Makes a struct or an enum a key of tables, indexes, timers and placements. It also implements `PartialOrd` and `Ord`,
/// which compare the variants and then the fields in the order of their declaration. That is how stored keys sort.
///
/// Each field has to be a key, and the type has to derive `Clone`, `Debug`, `PartialEq`, `Eq`, `Serialize` and `Deserialize`.
/// Attributes of serde that change what is written, such as `with`, `skip` or `tag`, are refused.
///
/// The code refers to `quorate_runtime::codec`. Name another path with `#[key(crate = "quorate::runtime::codec")]`.
#[proc_macro_derive(Key, attributes(key))]
pub fn derive_key(input: TokenStream) -> TokenStream {
    let input = syn::parse_macro_input!(input);
    key::derive(&input).unwrap_or_else(syn::Error::into_compile_error).into()
}

fn wrap(function: Vec<TokenTree>) -> TokenStream {
    let mut body = TokenStream::from_iter(function);
    body.extend(tokens("::quorate::run(main())"));
    let mut main = tokens("fn main() -> ::std::process::ExitCode");
    main.extend([TokenTree::from(Group::new(Delimiter::Brace, body))]);
    main
}

fn tokens(text: &str) -> TokenStream {
    text.parse().expect("the text is Rust")
}

fn compile_error(message: &str, span: Span) -> TokenStream {
    let message = TokenTree::from(Literal::string(message));
    let error: [TokenTree; 4] = [
        Ident::new("compile_error", span).into(),
        Punct::new('!', Spacing::Alone).into(),
        Group::new(Delimiter::Parenthesis, message.into()).into(),
        Punct::new(';', Spacing::Alone).into(),
    ];
    error
        .into_iter()
        .map(|mut token| {
            token.set_span(span);
            token
        })
        .collect()
}
