//! The attribute `#[quorate::main]`.
//!
//! Place: below the façade `quorate`, which re-exports it. The attribute only wraps a function;
//! `quorate::run` does the work. It has no dependencies, because every application waits for it to compile.

mod fault;

use fault::Fault;
use proc_macro::{Delimiter, Group, Ident, Literal, Punct, Spacing, Span, TokenStream, TokenTree};

/// Makes an async `main` the main function of a program that runs pods.
///
/// First the program checks whether it was started as a shim, the process that holds the processes
/// of a pod (`quorate::maybe_shim`). If not, the function runs on a tokio runtime with one thread
/// per core. An error that it returns is printed with its causes, and the program exits with code 1.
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

/// A main function that contains the async one unchanged, and runs it.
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
