//! What functions cost, and the limits of evaluation.
//!
//! Costs are Kubernetes' own, so that the same expressions pass. But that model takes some operations for cheap that
//! need not be, such as joining or comparing nested lists. The bytes that an evaluation touches are therefore counted
//! too, at a tenth of the usual price, and the higher of both sums counts.

use crate::Value;
use crate::error::{Error, Result};
use crate::value::{ListType, SLOT};

/// The most that one evaluation of one expression may cost.
const CALL_LIMIT: u64 = 1_000_000;
const BYTES_PER_COST: u64 = 100;
/// The longest string that a function may make, as it would exceed the limit anyway.
pub(crate) const MAX_RESULT_BYTES: u64 = CALL_LIMIT * BYTES_PER_COST;
/// The cost of reading one character.
pub(crate) const TRAVERSAL: f64 = 0.1;

/// The cost that several evaluations may have together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Budget {
    left: u64,
}

impl Budget {
    /// Kubernetes' budget for the rules of one object, or the validations of one policy with one binding.
    pub const VALIDATION: Self = Self::new(10_000_000);
    /// Kubernetes' budget for the match conditions of one webhook or policy.
    pub const MATCH_CONDITIONS: Self = Self::new(2_500_000);

    /// A budget of this cost.
    #[must_use]
    pub const fn new(cost: u64) -> Self {
        Self { left: cost }
    }

    pub(crate) fn is_used_up(&self) -> bool {
        self.left == 0
    }

    pub(crate) fn spend(&mut self, meter: &Meter) -> Result<()> {
        let left = self.left.checked_sub(meter.total().min(CALL_LIMIT));
        self.left = left.unwrap_or(0);
        left.map(drop).ok_or(Error::OutOfBudget)
    }
}

/// What one evaluation has cost so far.
#[derive(Default)]
pub(crate) struct Meter {
    cost: u64,
    bytes: u64,
}

impl Meter {
    pub(crate) fn charge(&mut self, cost: u64, bytes: u64) -> Result<()> {
        self.cost = self.cost.saturating_add(cost);
        self.bytes = self.bytes.saturating_add(bytes);
        if self.total() > CALL_LIMIT { Err(Error::CostLimit) } else { Ok(()) }
    }

    fn total(&self) -> u64 {
        self.cost.max(self.bytes / BYTES_PER_COST)
    }
}

/// How the cost of a function depends on its operands, of which the receiver is the first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cost {
    Unit,
    Fixed(u64),
    /// `dyn()`, which keeps what is known about sizes.
    Identity,
    Index,
    /// Reads the first operand so many times.
    Scan(u8),
    /// Reads it once, and makes a result of at most `factor * size + extra`.
    Copy {
        factor: u8,
        extra: u8,
    },
    Split,
    Replace,
    /// Reads the second operand.
    Affix,
    Substring,
    /// The second operand is a regular expression.
    Match,
    /// The same, and the result is no larger than the first operand.
    Find,
    /// Reads the shorter operand.
    Compare,
    ConcatStrings,
    ConcatLists,
    InList,
    /// Visits all items of the first operand.
    Search,
    Join,
    /// Compares each item of the first operand with each of the last, so many times.
    Pairs(u8),
    /// So much for addresses, and a second operand that is parsed.
    Address(u8),
    Validate,
    Selector,
}

impl Cost {
    /// Reads a string and makes one that is no longer.
    pub(crate) const COPY: Self = Self::Copy { factor: 1, extra: 0 };

    pub(crate) fn takes_pattern(self) -> bool {
        matches!(self, Self::Match | Self::Find)
    }

    /// The cost with operands of these sizes. For `Search` and `Join`, it leaves out the sizes of the items.
    pub(crate) fn with_sizes(self, size: &dyn Fn(usize) -> u64) -> u64 {
        let read = |index| scaled(size(index), TRAVERSAL);
        match self {
            Self::Unit | Self::Identity | Self::Index | Self::ConcatLists => 1,
            Self::Fixed(cost) => cost,
            Self::Scan(times) => scaled(size(0), f64::from(times) * TRAVERSAL),
            Self::Copy { .. } => read(0),
            Self::Split | Self::Replace => scaled(size(0), 2.0 * TRAVERSAL),
            Self::Affix => read(1),
            Self::Substring => read(0).saturating_mul(read(1)),
            Self::Match | Self::Find => {
                scaled(size(0).saturating_add(1), TRAVERSAL).saturating_mul(scaled(size(1), 0.25))
            }
            Self::Compare => scaled(size(0).min(size(1)), TRAVERSAL),
            Self::ConcatStrings => scaled(size(0).saturating_add(size(1)), TRAVERSAL),
            Self::InList => size(1),
            Self::Search | Self::Join => size(0),
            Self::Pairs(times) => {
                size(0).saturating_mul(size(1)).saturating_mul(times.into()).saturating_add(1)
            }
            Self::Address(cost) => read(1).saturating_add(cost.into()),
            Self::Validate => read(1).saturating_mul(32),
            Self::Selector => {
                scaled(size(1), 0.5).saturating_mul(50).saturating_add(read(1)).saturating_add(10)
            }
        }
    }

    /// The cost of a call, and the bytes that it touches.
    pub(crate) fn of_call(self, operands: &[Value]) -> (u64, u64) {
        let operand =
            |index: usize| operands.get(index).or(operands.last()).unwrap_or(&Value::Null);
        let size = |index| operand(index).size() as u64;
        let weight = |index| operand(index).weight();
        // Each item of one operand meets all of the other.
        let pairs = |items, other| size(items).saturating_mul(weight(other));
        let bytes = match (self, operand(0)) {
            (Self::Compare, _) if operands.iter().any(|it| it.as_str().is_some()) => {
                return (scaled(weight(0).min(weight(1)) - SLOT, TRAVERSAL), 0);
            }
            (Self::Compare, Value::List(list)) if list.list_type != ListType::Atomic => {
                weight(0).max(weight(1))
            }
            (Self::Compare, _) => weight(0).min(weight(1)),
            (Self::InList, _) => weight(1).min(pairs(1, 0)),
            (Self::Pairs(_), _) => pairs(0, 1).min(pairs(1, 0)),
            (Self::ConcatLists, Value::List(list)) if list.list_type == ListType::Atomic => 0,
            (Self::Unit | Self::Identity | Self::Index, _) => {
                let read = operands.iter().filter(|operand| operand.depth() == 0);
                read.map(Value::weight).fold(0, u64::saturating_add)
            }
            _ => operands.iter().map(Value::weight).fold(0, u64::saturating_add),
        };
        let cost = match (self, operand(0)) {
            (Self::Search, Value::String(_)) => size(0) / 10,
            // The estimate assumes the longest pattern of all formats.
            (Self::Validate, _) => self.with_sizes(&size) / 4,
            _ => self.with_sizes(&size),
        };
        (cost, bytes)
    }

    /// The bytes that a call has allocated for its result.
    pub(crate) fn allocated(self, result: &Value) -> u64 {
        match result {
            _ if matches!(self, Self::Index | Self::Identity) => 0,
            Value::List(_) | Value::Map(_) => result.size() as u64 * SLOT,
            Value::String(_) | Value::Bytes(_) => result.weight(),
            _ => 0,
        }
    }
}

/// A size times a factor, rounded up.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "it saturates, as costs do"
)]
pub(crate) fn scaled(size: u64, factor: f64) -> u64 {
    (size as f64 * factor).ceil() as u64
}
