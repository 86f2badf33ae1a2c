//! The matches of iptables as `iptables-nft` stores them: the structures of `linux/netfilter/xt_*.h`.

use super::ruleset::{Condition, Field, NEW, Rule};
use crate::kernel::RTN_LOCAL;
use crate::message::array;

/// Adds a match of this name and revision to a rule.
pub(super) fn add(rule: &mut Rule, name: &str, revision: Option<u32>, data: Option<&[u8]>) {
    let data = data.unwrap_or_default();
    let conditions = match (name, revision) {
        ("comment", _) => {
            let comment = data.split(|byte| *byte == 0).next().unwrap_or_default();
            rule.comment = String::from_utf8_lossy(comment).into_owned();
            return;
        }
        ("tcp", _) => tcp(data),
        ("udp", _) => data.get(8).and_then(|inverted| ports(data, *inverted)),
        ("multiport", Some(1)) => multiport(data).map(|it| vec![it]),
        ("conntrack", Some(2 | 3)) => state(data).map(|it| vec![it]),
        ("addrtype", Some(1)) => address_type(data).map(|it| vec![it]),
        _ => None,
    };
    rule.conditions.extend(conditions.unwrap_or_else(|| vec![Condition::unknown()]));
}

fn short(data: &[u8], at: usize) -> Option<u16> {
    array(data, at).map(u16::from_ne_bytes)
}

/// The ranges of source and destination ports, with which `xt_tcp` and `xt_udp` begin.
fn ports(data: &[u8], inverted: u8) -> Option<Vec<Condition>> {
    let range = |at| short(data, at).zip(short(data, at + 2));
    let (sources, destinations, any) = (range(0)?, range(4)?, (0, u16::MAX));
    let port = Condition::ports([destinations]).negated_if(inverted & 2 != 0);
    (sources == any).then(|| (destinations != any).then_some(port).into_iter().collect())
}

fn tcp(data: &[u8]) -> Option<Vec<Condition>> {
    let [option, mask, set, inverted] = array(data, 8)?;
    let mut conditions = ports(data, inverted).filter(|_| option == 0)?;
    let flags = Condition { mask: vec![mask], ..Condition::equal(Field::TcpFlags, &[set]) };
    conditions.push(flags.negated_if(inverted & 4 != 0));
    Some(conditions)
}

fn multiport(data: &[u8]) -> Option<Condition> {
    // The side is 0 for source ports.
    let [side, count] = array(data, 0)?;
    let range = |at: usize| {
        let starts_range = *data.get(32 + at)? != 0;
        short(data, 2 + 2 * at).zip(short(data, 2 + 2 * (at + usize::from(starts_range))))
    };
    let ranges = Condition::ports((0..count.into()).filter_map(range));
    (side != 0).then_some(ranges.negated_if(*data.get(47)? != 0))
}

fn state(data: &[u8]) -> Option<Condition> {
    /// Flags: the state is asked for, and that was written as `-m state`.
    const STATE: u16 = 1;
    const ALIAS: u16 = 1 << 13;
    let (asked, inverted, states) = (short(data, 146)?, short(data, 148)?, short(data, 150)?);
    let is_new = Condition::constant(u32::from(states) & NEW != 0);
    (asked & !ALIAS == STATE).then(|| is_new.negated_if(inverted & STATE != 0))
}

fn address_type(data: &[u8]) -> Option<Condition> {
    let (source, destination) = (short(data, 0)?, short(data, 2)?);
    let inverted = u32::from_ne_bytes(array(data, 4)?) & 2 != 0;
    let is_understood = source == 0 && destination == 1 << RTN_LOCAL;
    is_understood.then(|| Condition::is_local().negated_if(inverted))
}
