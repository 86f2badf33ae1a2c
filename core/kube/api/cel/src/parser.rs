//! Builds the syntax tree by recursive descent.
//!
//! Invariant: neither the descent nor the tree is deeper than [`MAX_DEPTH`], so every pass over the tree may recurse.

use crate::ast::{Call, Expr, Kind, Macro, Selection};
use crate::error::Issue;
use crate::escape::is_reserved;
use crate::lexer::{self, Token};
use crate::types::{JSON_PATCH, OBJECT};
use crate::value::Key;
use crate::{Type, Value, library};
use std::sync::OnceLock;

const MAX_CHARACTERS: usize = 100_000;
const MAX_DEPTH: usize = 250;

/// Binary operators, from the lowest precedence to the highest.
const PRECEDENCE: &[&[&str]] =
    &[&["||"], &["&&"], &["==", "!=", "<", "<=", ">", ">=", "in"], &["+", "-"], &["*", "/", "%"]];
/// Names of variables and types that contain dots.
const QUALIFIED: &[&str] = &[
    "authorizer.requestResource",
    "google.protobuf.Duration",
    "google.protobuf.Timestamp",
    "net.CIDR",
    "net.IP",
];

/// Boxed, which keeps the frames of the descent small.
type Parsed<T = Box<Expr>> = Result<T, Box<Issue>>;

pub(crate) fn parse(source: &str) -> Result<Expr, Issue> {
    let length = source.chars().count();
    if length > MAX_CHARACTERS {
        let message = format!("has {length} characters, but may have at most {MAX_CHARACTERS}");
        return Err(Issue::new(0, message));
    }
    let mut parser = Parser { tokens: lexer::tokens(source)?, next: 0, depth: 0 };
    let tree = parser.expression().map_err(|issue| *issue)?;
    match parser.peek(0) {
        Token::End => Ok(*tree),
        _ => Err(*parser.expected("an operator")),
    }
}

struct Parser<'s> {
    tokens: Vec<(usize, Token<'s>)>,
    next: usize,
    depth: usize,
}

impl<'s> Parser<'s> {
    fn expression(&mut self) -> Parsed {
        self.descend()?;
        let mut tree = self.binary(0)?;
        if self.sees("?") {
            tree = self.conditional(tree)?;
        }
        self.depth -= 1;
        Ok(tree)
    }

    #[expect(clippy::boxed_local, reason = "the caller's frame stays small")]
    fn conditional(&mut self, condition: Box<Expr>) -> Parsed {
        let at = self.advance();
        let then = self.expression()?;
        self.expect(":")?;
        let otherwise = self.expression()?;
        node(at, Kind::Conditional, vec![*condition, *then, *otherwise])
    }

    /// An operand with the operators of at least this precedence.
    fn binary(&mut self, lowest: usize) -> Parsed {
        let mut left = self.unary()?;
        while let Some((level, symbol)) = self.operator().filter(|(level, _)| *level >= lowest) {
            let at = self.advance();
            self.descend()?;
            let right = self.binary(level + 1)?;
            self.depth -= 1;
            left = operation(at, symbol, [left, right])?;
        }
        Ok(left)
    }

    fn operator(&self) -> Option<(usize, &'static str)> {
        let Token::Symbol(symbol) = self.peek(0) else { return None };
        Some((PRECEDENCE.iter().position(|level| level.contains(symbol))?, symbol))
    }

    fn unary(&mut self) -> Parsed {
        let (at, prefix) = (self.at(), self.prefix());
        let mut tree = self.primary()?;
        while self.sees(".") || self.sees("[") {
            tree = if self.sees(".") { self.member(tree) } else { self.index(tree) }?;
        }
        match prefix {
            Some(name) => apply(at, name, [tree]),
            None => Ok(tree),
        }
    }

    /// The function for a run of `!` or `-`, of which pairs cancel.
    fn prefix(&mut self) -> Option<&'static str> {
        let (symbol, name) = if self.sees("!") { ("!", "!_") } else { ("-", "-_") };
        let mut is_odd = false;
        let is_sign = self.sees_negative_number();
        while !is_sign && self.eat(symbol) {
            is_odd = !is_odd;
        }
        is_odd.then_some(name)
    }

    fn sees_negative_number(&self) -> bool {
        self.sees("-") && matches!(self.peek(1), Token::Int(_) | Token::Double(_))
    }

    fn member(&mut self, receiver: Box<Expr>) -> Parsed {
        let at = self.advance();
        let selection = if self.eat("?") { Selection::Optional } else { Selection::Required };
        let name = self.word()?;
        if selection == Selection::Optional || !self.sees("(") {
            return select(at, receiver, name, selection);
        }
        let at = self.at();
        let arguments = self.sequence(")")?;
        method(at, name, receiver, arguments)
    }

    fn index(&mut self, container: Box<Expr>) -> Parsed {
        let at = self.advance();
        let name = if self.eat("?") { "_[?_]" } else { "_[_]" };
        let index = self.expression()?;
        self.expect("]")?;
        apply(at, name, [container, index])
    }

    fn primary(&mut self) -> Parsed {
        if self.eat("(") {
            let inner = self.expression()?;
            return self.expect(")").map(|()| inner);
        }
        match self.peek(0) {
            Token::Symbol("[" | "{") => self.collection(),
            Token::Word("true" | "false" | "null") => self.literal(),
            Token::Word(_) | Token::Symbol(".") => self.named(),
            _ => self.literal(),
        }
    }

    fn collection(&mut self) -> Parsed {
        let (at, is_list) = (self.at(), self.sees("["));
        let operands = self.sequence(if is_list { "]" } else { "}" })?;
        collection(at, is_list, operands)
    }

    /// A variable, a type, a message or a call of a global function.
    fn named(&mut self) -> Parsed {
        self.eat(".");
        if let Some(name) = self.patch_type() {
            return self.patch_message(&name);
        }
        let (at, name) = (self.at(), self.qualified_name()?);
        if self.sees("{") && name.starts_with("google.protobuf.") {
            return self.message(name.ends_with("Timestamp"));
        }
        if !self.sees("(") {
            return node(at, Kind::Ident(name), Vec::new());
        }
        let at = self.at();
        let arguments = self.sequence(")")?;
        function(at, &name, arguments)
    }

    /// The fields of `google.protobuf.Duration{seconds: 1, nanos: 2}` or of a timestamp, as their sum.
    fn message(&mut self, is_timestamp: bool) -> Parsed {
        let at = self.advance();
        let zero = || node(at, Kind::Literal(Value::Int(0)), Vec::new());
        let (mut seconds, mut nanos) = (zero()?, zero()?);
        while !self.sees("}") {
            let field = match (self.at(), self.word()?) {
                (_, "seconds") => &mut seconds,
                (_, "nanos") => &mut nanos,
                (at, other) => {
                    return Err(Issue::new(at, format!("undefined field '{other}'")).into());
                }
            };
            self.expect(":")?;
            *field = self.expression()?;
            if !self.eat(",") {
                break;
            }
        }
        self.expect("}")?;
        let seconds = apply(at, if is_timestamp { "timestamp" } else { "@seconds" }, [seconds])?;
        operation(at, "+", [seconds, apply(at, "@nanos", [nanos])?])
    }

    /// Takes the name of `JSONPatch`, `Object` or a part such as `Object.spec`, if its fields follow.
    fn patch_type(&mut self) -> Option<String> {
        let Token::Word(first @ (JSON_PATCH | OBJECT)) = *self.peek(0) else { return None };
        let mut name = first.to_owned();
        let mut ahead = 1;
        while first == OBJECT
            && let (Token::Symbol("."), Token::Word(word)) =
                (self.peek(ahead), self.peek(ahead + 1))
        {
            name.extend([".", *word]);
            ahead += 2;
        }
        if !matches!(self.peek(ahead), Token::Symbol("{")) {
            return None;
        }
        self.next += ahead;
        Some(name)
    }

    /// The fields of such a type, from the opening brace to the closing one.
    fn patch_message(&mut self, name: &str) -> Parsed {
        let at = self.advance();
        let mut operands = Vec::new();
        while !self.sees("}") {
            let is_optional = self.eat("?");
            push(&mut operands, self.field_name()?, false)?;
            push(&mut operands, self.expression()?, is_optional)?;
            if !self.eat(",") {
                break;
            }
        }
        self.expect("}")?;
        node(at, Kind::Message(name.into()), operands)
    }

    /// `name:` in a message, as a string.
    fn field_name(&mut self) -> Parsed {
        let at = self.at();
        let name = self.word()?;
        self.expect(":")?;
        node(at, Kind::Literal(name.into()), Vec::new())
    }

    /// An identifier, with the words after it if together they name something: `sets.contains`.
    fn qualified_name(&mut self) -> Parsed<String> {
        let (at, first) = (self.at(), self.word()?);
        if is_reserved(first) {
            return Err(Issue::new(at, format!("reserved identifier: {first}")).into());
        }
        let mut name = first.to_owned();
        for ahead in [0, 2] {
            let (Token::Symbol("."), Token::Word(word)) = (self.peek(ahead), self.peek(ahead + 1))
            else {
                break;
            };
            name = format!("{name}.{word}");
            let is_known = match self.peek(ahead + 2) {
                Token::Symbol("(") => !library::overloads(&name).is_empty(),
                _ => QUALIFIED.contains(&name.as_str()),
            };
            if is_known {
                self.next += ahead + 2;
                return Ok(name);
            }
        }
        Ok(first.to_owned())
    }

    fn literal(&mut self) -> Parsed {
        let at = self.at();
        let is_negative = self.sees_negative_number() && self.eat("-");
        let value = match self.peek(0) {
            Token::Int(number) => {
                let number = i128::from(*number) * if is_negative { -1 } else { 1 };
                let number = i64::try_from(number);
                Value::Int(number.map_err(|_| Issue::new(at, "invalid int literal"))?)
            }
            Token::Double(number) => Value::Double(if is_negative { -number } else { *number }),
            Token::Uint(number) => Value::Uint(*number),
            Token::String(text) => text.as_str().into(),
            Token::Bytes(bytes) => Value::Bytes(bytes.as_slice().into()),
            Token::Word("null") => Value::Null,
            Token::Word(word) => Value::Bool(*word == "true"),
            Token::Symbol(_) | Token::End => return Err(self.expected("a value")),
        };
        self.advance();
        node(at, Kind::Literal(value), Vec::new())
    }

    /// Arguments, items or entries, from the opening bracket to the closing one.
    fn sequence(&mut self, close: &'static str) -> Parsed<Vec<Expr>> {
        self.advance();
        let mut operands = Vec::new();
        let allows_last_comma = close != ")";
        while !(self.sees(close) && (allows_last_comma || operands.is_empty())) {
            let is_optional = close != ")" && self.eat("?");
            if close == "}" {
                push(&mut operands, self.expression()?, false)?;
                self.expect(":")?;
            }
            push(&mut operands, self.expression()?, is_optional)?;
            if !self.eat(",") {
                break;
            }
        }
        self.expect(close).map(|()| operands)
    }

    fn word(&mut self) -> Parsed<&'s str> {
        match *self.peek(0) {
            Token::Word(word) if !matches!(word, "true" | "false" | "null") => {
                self.advance();
                Ok(word)
            }
            _ => Err(self.expected("an identifier")),
        }
    }

    fn descend(&mut self) -> Parsed<()> {
        self.depth += 1;
        if self.depth > MAX_DEPTH { Err(too_deep(self.at())) } else { Ok(()) }
    }

    fn peek(&self, ahead: usize) -> &Token<'s> {
        self.tokens.get(self.next + ahead).map_or(&Token::End, |(_, token)| token)
    }

    fn at(&self) -> usize {
        self.tokens.get(self.next).map_or(0, |(at, _)| *at)
    }

    /// Skips a token and returns its offset.
    fn advance(&mut self) -> usize {
        let at = self.at();
        self.next += 1;
        at
    }

    fn sees(&self, symbol: &str) -> bool {
        matches!(self.peek(0), Token::Symbol(seen) if *seen == symbol)
    }

    fn eat(&mut self, symbol: &str) -> bool {
        let is_there = self.sees(symbol);
        self.next += usize::from(is_there);
        is_there
    }

    fn expect(&mut self, symbol: &str) -> Parsed<()> {
        if self.eat(symbol) { Ok(()) } else { Err(self.expected(&format!("'{symbol}'"))) }
    }

    fn expected(&self, what: &str) -> Box<Issue> {
        let found = match self.peek(0) {
            Token::Word(text) | Token::Symbol(text) => format!("'{text}'"),
            Token::End => "the end".to_owned(),
            _ => "a literal".to_owned(),
        };
        Issue::new(self.at(), format!("Syntax error: expected {what}, found {found}")).into()
    }
}

fn too_deep(at: usize) -> Box<Issue> {
    Issue::new(at, format!("has more than {MAX_DEPTH} levels of operations")).into()
}

fn node(at: usize, kind: Kind, operands: Vec<Expr>) -> Parsed {
    let height = operands.iter().map(|operand| operand.height).max().unwrap_or(0) + 1;
    if height > MAX_DEPTH {
        return Err(too_deep(at));
    }
    Ok(Box::new(Expr { at, height, ty: Type::DYN, kind, operands, constant: None }))
}

fn push(operands: &mut Vec<Expr>, operand: Box<Expr>, is_optional: bool) -> Parsed<()> {
    let at = operand.at;
    operands.push(*if is_optional { node(at, Kind::IfPresent, vec![*operand])? } else { operand });
    Ok(())
}

fn call(at: usize, name: &str, is_member: bool, operands: Vec<Expr>) -> Parsed {
    let overloads = library::overloads(name).iter();
    let overloads = overloads.filter(|overload| overload.is_member == is_member).collect();
    let call = Call { name: name.to_owned(), is_member, overloads, pattern: OnceLock::new() };
    node(at, Kind::Call(Box::new(call)), operands)
}

fn apply<const N: usize>(at: usize, name: &str, operands: [Box<Expr>; N]) -> Parsed {
    call(at, name, false, operands.into_iter().map(|operand| *operand).collect())
}

#[expect(clippy::boxed_local, reason = "the caller's frame stays small")]
fn select(at: usize, operand: Box<Expr>, field: &str, selection: Selection) -> Parsed {
    node(at, Kind::Select(field.into(), selection), vec![*operand])
}

fn operation(at: usize, symbol: &str, [mut left, right]: [Box<Expr>; 2]) -> Parsed {
    match (symbol, &left.kind) {
        // A chain is one node, so that it can have any length.
        ("&&", Kind::And) | ("||", Kind::Or) if right.height < MAX_DEPTH => {
            left.height = left.height.max(right.height + 1);
            left.operands.push(*right);
            Ok(left)
        }
        ("&&", _) => node(at, Kind::And, vec![*left, *right]),
        ("||", _) => node(at, Kind::Or, vec![*left, *right]),
        ("in", _) => apply(at, "@in", [left, right]),
        _ => apply(at, &format!("_{symbol}_"), [left, right]),
    }
}

fn collection(at: usize, is_list: bool, operands: Vec<Expr>) -> Parsed {
    let values: Option<Vec<Value>> = operands.iter().map(|it| it.as_constant().cloned()).collect();
    let constant = values.and_then(|values| {
        if is_list {
            return Some(Value::list(values));
        }
        let entry = |pair: &[Value]| Some((Key::of(&pair[0]).ok()?, pair[1].clone()));
        values.chunks_exact(2).map(entry).collect::<Option<_>>().map(Value::map)
    });
    let mut tree = node(at, if is_list { Kind::List } else { Kind::Map }, operands)?;
    tree.constant = constant;
    Ok(tree)
}

fn function(at: usize, name: &str, mut arguments: Vec<Expr>) -> Parsed {
    if name != "has" || arguments.len() != 1 {
        return call(at, name, false, arguments);
    }
    let argument = arguments.remove(0);
    match argument.kind {
        Kind::Select(field, Selection::Required) => {
            node(at, Kind::Select(field, Selection::Presence), argument.operands)
        }
        _ => Err(Issue::new(argument.at, "invalid argument to has() macro").into()),
    }
}

#[expect(clippy::boxed_local, reason = "the caller's frame stays small")]
fn method(at: usize, name: &str, receiver: Box<Expr>, mut arguments: Vec<Expr>) -> Parsed {
    let Some((kind, count)) = Macro::of(name, arguments.len()) else {
        arguments.insert(0, *receiver);
        return call(at, name, true, arguments);
    };
    let mut variables = Vec::new();
    for argument in arguments.splice(..count, [*receiver]) {
        let fault = match argument.kind {
            Kind::Ident(name) if variables.contains(&name) => {
                format!("duplicate variable name: {name}")
            }
            Kind::Ident(name) if name == "__result__" => {
                "iteration variable overwrites accumulator variable".to_owned()
            }
            Kind::Ident(name) => {
                variables.push(name);
                continue;
            }
            _ => "argument must be a simple name".to_owned(),
        };
        return Err(Issue::new(argument.at, fault).into());
    }
    node(at, Kind::Comprehension(kind, variables), arguments)
}
