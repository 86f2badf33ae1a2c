//! What all simulations share: how a seed is run, with or without a deliberate bug.

use crate::Report;

/// A simulation whose runs count a `C`.
#[derive(Clone, Copy, Debug)]
pub struct Simulation<C> {
    /// What is simulated, for `--help`.
    pub subject: &'static str,
    /// The target of `make` that runs it.
    pub target: &'static str,
    /// Runs a seed on the current thread.
    pub simulate: fn(u64) -> Report<C>,
    /// Adds the counts of two runs.
    pub sum: fn(C, C) -> C,
    /// The deliberate bugs that its checks must find.
    pub mutants: &'static [Mutant],
}

/// One deliberate bug.
#[derive(Clone, Copy, Debug)]
pub struct Mutant {
    /// The switch: see [`quorate_seams::bug`].
    pub name: &'static str,
    /// What it breaks.
    pub breaks: &'static str,
}

/// An entry of a catalogue of deliberate bugs.
#[must_use]
pub const fn mutant(name: &'static str, breaks: &'static str) -> Mutant {
    Mutant { name, breaks }
}

impl<C: Default + Send> Simulation<C> {
    /// Runs one seed. If the run panics, the report contains that as a violation.
    #[must_use]
    pub fn run(&self, seed: u64) -> Report<C> {
        self.run_after(seed, || {})
    }

    /// Runs a seed with a bug enabled.
    #[cfg(feature = "mutants")]
    #[must_use]
    pub fn run_with(&self, mutant: &Mutant, seed: u64) -> Report<C> {
        self.run_after(seed, || quorate_seams::switch_bug(Some(mutant.name)))
    }

    /// Runs a seed on a new thread, after calling `prepare` there. Thread-local state of production code then starts
    /// afresh, so that the result of a seed does not depend on earlier ones.
    fn run_after(&self, seed: u64, prepare: impl FnOnce() + Send) -> Report<C> {
        let ran = std::thread::scope(|scope| {
            let thread = scope.spawn(|| {
                prepare();
                (self.simulate)(seed)
            });
            thread.join()
        });
        ran.unwrap_or_else(|panic| {
            let text = quorate_seams::panic_message(&*panic);
            let violations = vec![format!("the run itself panicked: {text}")];
            Report { seed, violations, ..Report::default() }
        })
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_run_that_panics_is_a_failed_one() {
        let report = crate::STORE.run_after(7, || panic!("broken"));
        assert_eq!((report.seed, report.hash), (7, 0));
        assert_eq!(report.violations, ["the run itself panicked: broken"]);
    }
}
