//! Limits how quickly an autoscaler follows its metrics. Pure.
//!
//! As in Kubernetes, there are stabilization windows and policies. A window limits scaling up to the lowest,
//! and scaling down to the highest number of replicas that was proposed within it. A policy allows a number
//! or a percentage of pods per period.

use super::grouped::float;
use super::replicas::{Tolerance, rounded};
use crate::objects::seconds::seconds;
use quorate_kinds::{HPAScalingPolicy, HPAScalingRules, HorizontalPodAutoscalerBehavior};
use quorate_seams::Monotonic;
use quorate_types::Quantity;
use std::time::Duration;

/// The default stabilization window for scaling down, in seconds.
const SCALE_DOWN_WINDOW_SECS: i32 = 300;

/// Recent proposals and changes.
#[derive(Clone, Debug, Default)]
pub(super) struct ScaleHistory {
    proposals: Vec<(Monotonic, i32)>,
    /// Replicas that were added; negative if they were removed.
    changes: Vec<(Monotonic, i32)>,
}

/// The rules for one direction.
#[derive(Clone, Debug)]
struct Rules {
    window: Duration,
    disabled: bool,
    /// Whether the policy that allows the largest change applies, or the one that allows the
    /// smallest.
    most: bool,
    policies: Vec<HPAScalingPolicy>,
}

fn policy(kind: &str, value: i32) -> HPAScalingPolicy {
    HPAScalingPolicy { period_seconds: 15, type_: kind.to_owned(), value }
}

impl Rules {
    fn new(given: Option<&HPAScalingRules>, window: i32, policies: Vec<HPAScalingPolicy>) -> Self {
        let select = given.and_then(|rules| rules.select_policy.as_deref());
        let own = given.and_then(|rules| rules.policies.clone()).filter(|own| !own.is_empty());
        let own_window = given.and_then(|rules| rules.stabilization_window_seconds);
        Self {
            window: seconds(own_window.unwrap_or(window)),
            disabled: select == Some("Disabled"),
            most: select != Some("Min"),
            policies: own.unwrap_or(policies),
        }
    }

    fn up(behavior: Option<&HorizontalPodAutoscalerBehavior>) -> Self {
        let given = behavior.and_then(|behavior| behavior.scale_up.as_ref());
        Self::new(given, 0, vec![policy("Pods", 4), policy("Percent", 100)])
    }

    fn down(behavior: Option<&HorizontalPodAutoscalerBehavior>) -> Self {
        let given = behavior.and_then(|behavior| behavior.scale_down.as_ref());
        Self::new(given, SCALE_DOWN_WINDOW_SECS, vec![policy("Percent", 100)])
    }

    /// How long proposals and changes have to be kept.
    fn memory(&self) -> Duration {
        let periods = self.policies.iter().map(|policy| seconds(policy.period_seconds));
        periods.chain([self.window]).max().unwrap_or_default()
    }
}

/// The tolerance that an autoscaler has in each direction.
pub(super) fn tolerance(behavior: Option<&HorizontalPodAutoscalerBehavior>) -> Tolerance {
    let given = |rules: Option<&HPAScalingRules>| {
        rules?.tolerance.as_ref()?.0.parse::<Quantity>().ok().map(float)
    };
    let down = given(behavior.and_then(|behavior| behavior.scale_down.as_ref()));
    let up = given(behavior.and_then(|behavior| behavior.scale_up.as_ref()));
    Tolerance {
        down: down.unwrap_or(Tolerance::DEFAULT.down),
        up: up.unwrap_or(Tolerance::DEFAULT.up),
    }
}

/// The number of replicas to set, and what has limited it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Normalized {
    pub(super) replicas: i32,
    /// The number proposed by the metrics alone.
    pub(super) proposed: i32,
    /// Whether a stabilization window has limited it.
    pub(super) stabilised: bool,
    /// Whether a policy has limited it.
    pub(super) limited: bool,
}

/// Applies windows and policies to a proposal.
pub(super) fn limit(
    memory: &mut ScaleHistory,
    behavior: Option<&HorizontalPodAutoscalerBehavior>,
    current: i32,
    proposed: i32,
    now: Monotonic,
) -> Normalized {
    let (up, down) = (Rules::up(behavior), Rules::down(behavior));
    let is_first = memory.proposals.is_empty();
    memory.forget(up.memory().max(down.memory()), now);
    if is_first {
        // Earlier proposals are unknown, so the current number counts as one.
        memory.proposals.push((now, current));
    }
    let within = |window: Duration| {
        let lately = memory.proposals.iter().filter(move |(time, _)| now - *time < window);
        lately.map(|(_, replicas)| *replicas).chain([proposed])
    };
    let least = within(up.window).min().unwrap_or(proposed);
    let most = within(down.window).max().unwrap_or(proposed);
    memory.proposals.push((now, proposed));
    // Scales up at most to the lowest, down at most to the highest proposal.
    let stable = current.max(least).min(most);
    let replicas = match stable.cmp(&current) {
        std::cmp::Ordering::Greater => stable.min(memory.ceiling(&up, current, now)),
        std::cmp::Ordering::Less => stable.max(memory.floor(&down, current, now)),
        std::cmp::Ordering::Equal => stable,
    };
    Normalized { replicas, proposed, stabilised: stable != proposed, limited: replicas != stable }
}

impl ScaleHistory {
    /// Records a change.
    pub(super) fn changed(&mut self, by: i32, now: Monotonic) {
        if by != 0 {
            self.changes.push((now, by));
        }
    }

    fn forget(&mut self, after: Duration, now: Monotonic) {
        self.proposals.retain(|(time, _)| now - *time <= after);
        self.changes.retain(|(time, _)| now - *time <= after);
    }

    /// The number of replicas at the start of a policy's period.
    fn at_start(&self, policy: &HPAScalingPolicy, current: i32, now: Monotonic) -> i32 {
        let period = seconds(policy.period_seconds);
        let lately = self.changes.iter().filter(|(time, _)| now - *time < period);
        lately.fold(current, |start, (_, by)| start.saturating_sub(*by))
    }

    fn ceiling(&self, rules: &Rules, current: i32, now: Monotonic) -> i32 {
        let limits = rules.policies.iter().map(|policy| {
            let start = self.at_start(policy, current, now);
            match policy.type_.as_str() {
                "Pods" => start.saturating_add(policy.value),
                _ => percent(start, policy.value.saturating_add(100), f64::ceil),
            }
        });
        let limit = if rules.most { limits.max() } else { limits.min() };
        if rules.disabled { current } else { limit.unwrap_or(current).max(current) }
    }

    fn floor(&self, rules: &Rules, current: i32, now: Monotonic) -> i32 {
        let limits = rules.policies.iter().map(|policy| {
            let start = self.at_start(policy, current, now);
            match policy.type_.as_str() {
                "Pods" => start.saturating_sub(policy.value),
                _ => percent(start, 100 - policy.value, f64::floor),
            }
        });
        let limit = if rules.most { limits.min() } else { limits.max() };
        if rules.disabled { current } else { limit.unwrap_or(current).min(current) }
    }
}

fn percent(of: i32, share: i32, round: fn(f64) -> f64) -> i32 {
    rounded(round(f64::from(of) * f64::from(share.max(0)) / 100.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn half_a_behavior_and_the_largest_numbers_are_handled() {
        let policies = Some(vec![policy("Pods", i32::MAX), policy("Percent", i32::MAX)]);
        let rules = Some(HPAScalingRules { policies, ..HPAScalingRules::default() });
        for (scale_up, scale_down) in [(rules.clone(), None), (None, rules), (None, None)] {
            let behavior = HorizontalPodAutoscalerBehavior { scale_down, scale_up };
            for (current, proposed) in [(1, i32::MAX), (i32::MAX, 0)] {
                let (mut memory, now) = (ScaleHistory::default(), Monotonic::default());
                memory.changed(i32::MAX, now);
                memory.changed(i32::MAX, now);
                let replicas = limit(&mut memory, Some(&behavior), current, proposed, now).replicas;
                assert!((current.min(proposed)..=current.max(proposed)).contains(&replicas));
            }
        }
    }
}
