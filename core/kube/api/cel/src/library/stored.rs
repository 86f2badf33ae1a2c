//! Functions that Kubernetes does not have. Expressions that are already stored may use them; new expressions may not.

use super::lists::extreme;
use super::network::{cidr, ip};
use super::{Table, operators, quantity};
use crate::Value;
use crate::ast::Selection;
use crate::cost::Cost;
use std::cmp::Ordering;

#[rustfmt::skip]
pub(super) const TABLE: Table = &[
    ("list<A>.contains(A) -> bool", Cost::Search, |a| Ok(a[0].items()?.contains(&a[1]).into())),
    ("map<A, B>.contains(A) -> bool", Cost::Unit, |a| operators::select(&a[0], &a[1], Selection::Presence)),
    ("string.reverse() -> string", Cost::COPY, |a| Ok(a[0].text()?.chars().rev().collect::<String>().into())),
    ("min(list<A>) -> A", Cost::Search, |a| extreme(&a[0], "min", Ordering::Less)),
    ("max(list<A>) -> A", Cost::Search, |a| extreme(&a[0], "max", Ordering::Greater)),
    ("Quantity.sign() -> int", Cost::Unit, quantity::sign),
    ("isIPv4(string) -> bool", Cost::Scan(1), |a| Ok(Value::Bool(ip(&a[0]).is_ok_and(|it| it.is_ipv4())))),
    ("isIPv6(string) -> bool", Cost::Scan(1), |a| Ok(Value::Bool(ip(&a[0]).is_ok_and(|it| it.is_ipv6())))),
    ("isCIDRv4(string) -> bool", Cost::Scan(1), |a| Ok(Value::Bool(cidr(&a[0]).is_ok_and(|it| it.addr().is_ipv4())))),
    ("isCIDRv6(string) -> bool", Cost::Scan(1), |a| Ok(Value::Bool(cidr(&a[0]).is_ok_and(|it| it.addr().is_ipv6())))),
];
