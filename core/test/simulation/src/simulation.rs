//! Sets up a simulation, and runs its seeds.

use crate::application::DynApplication;
use crate::plan::{MIN_VOTERS, Settings};
use crate::{Application, Fault, Report, run};
use std::panic::resume_unwind;
use std::time::Duration;
use std::{env, fmt, thread};

/// Without optimization, the futures of an instance take much of it.
const STACK_BYTES: usize = 16 << 20;
const NO_REPLAY: &str = "does not replay: the application depends on something that the seed does not \
                         determine, such as the order of a HashMap, a `select!` without `biased`, the \
                         system's clock or randomness, or a static variable";

/// An application, and the faults under which it is to run.
#[must_use = "nothing runs before `test` or `run`"]
pub struct Simulation {
    application: Box<dyn Fn() -> Box<dyn DynApplication> + Send + Sync>,
    settings: Settings,
}

impl Simulation {
    /// Simulates the application that the function creates, anew for each run.
    pub fn new<A: Application>(application: impl Fn() -> A + Send + Sync + 'static) -> Self {
        Self {
            application: Box::new(move || Box::new(application())),
            settings: Settings::default(),
        }
    }

    /// How many instances a run begins with; by default three to six, by the seed. Others may join, and some may be
    /// lost or leave, down to three.
    ///
    /// # Panics
    /// They are fewer than three.
    pub fn instances(mut self, instances: usize) -> Self {
        assert!(instances >= MIN_VOTERS, "a simulation needs at least {MIN_VOTERS} instances");
        self.settings.instances = Some(instances);
        self
    }

    /// How many releases the application has; one by default. A run begins with the first, and rolls out each of the
    /// others under the faults. See [`Process::release`](crate::Process::release).
    pub fn releases(mut self, releases: u32) -> Self {
        self.settings.releases = releases.max(1);
        self
    }

    /// Allows only these faults. By default all are allowed, except those that [`Fault`] describes as off by default.
    pub fn faults(mut self, faults: impl IntoIterator<Item = Fault>) -> Self {
        self.settings.faults = faults.into_iter().collect();
        self
    }

    /// Allows a fault.
    pub fn with(mut self, fault: Fault) -> Self {
        self.settings.faults.insert(fault);
        self
    }

    /// Rules out a fault.
    pub fn without(mut self, fault: Fault) -> Self {
        self.settings.faults.remove(&fault);
        self
    }

    /// For how long new faults begin, in virtual time: 40 seconds by default.
    pub fn duration(mut self, duration: Duration) -> Self {
        self.settings.duration = duration;
        self
    }

    /// How long the cluster may take to recover from the faults, and then the application to pass its check: three
    /// minutes of virtual time by default.
    pub fn settle_timeout(mut self, limit: Duration) -> Self {
        self.settings.settle_timeout = limit;
        self
    }

    /// How long a process may take to exit after SIGTERM: 45 seconds of virtual time by default. If the application sets
    /// its drain timeout or a grace period, use their sum and 15 seconds. See
    /// [`Invariant::StopEnds`](crate::Invariant::StopEnds).
    pub fn stop_timeout(mut self, limit: Duration) -> Self {
        self.settings.stop_timeout = limit;
        self
    }

    /// Runs these seeds, and the first of them twice to see that it replays.
    ///
    /// The environment overrides them: `SIMULATION_SEED=17` runs that one, `SIMULATION_SEEDS=500` those from 1 to 500.
    ///
    /// # Panics
    /// A seed violates an [`Invariant`](crate::Invariant), or does not replay. The message has its whole report.
    #[track_caller]
    pub fn test(&self, seeds: impl IntoIterator<Item = u64>) {
        if let Some(seed) = number_in("SIMULATION_SEED") {
            self.test_each([seed]);
        } else if let Some(last) = number_in("SIMULATION_SEEDS") {
            self.test_each(1..=last);
        } else {
            self.test_each(seeds);
        }
    }

    /// Runs one seed. It uses a new thread, so that no thread-local state carries over from other runs.
    ///
    /// # Panics
    /// The thread or the temporary files cannot be created.
    #[must_use]
    pub fn run(&self, seed: u64) -> Report {
        thread::scope(|scope| {
            let builder =
                thread::Builder::new().name(format!("seed {seed}")).stack_size(STACK_BYTES);
            let thread = builder.spawn_scoped(scope, || self.run_on_this_thread(seed));
            thread
                .expect("a thread can be started")
                .join()
                .unwrap_or_else(|panic| resume_unwind(panic))
        })
    }

    /// Runs one seed with the deliberate bugs that are switched on in the caller's thread.
    #[doc(hidden)]
    #[must_use]
    pub fn run_on_this_thread(&self, seed: u64) -> Report {
        run::run(seed, self.settings.clone(), (self.application)())
    }

    #[track_caller]
    fn test_each(&self, seeds: impl IntoIterator<Item = u64>) {
        for (position, seed) in seeds.into_iter().enumerate() {
            let report = self.run(seed);
            assert!(
                report.violations.is_empty(),
                "{report}\nreplay it with SIMULATION_SEED={seed}"
            );
            if position == 0 {
                assert!(self.run(seed) == report, "seed {seed} {NO_REPLAY}");
            }
        }
    }
}

impl fmt::Debug for Simulation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Simulation").field(&self.settings).finish()
    }
}

fn number_in(variable: &str) -> Option<u64> {
    let text = env::var(variable).ok().filter(|text| !text.is_empty())?;
    Some(
        text.trim().parse().unwrap_or_else(|_| panic!("{variable} must be a number, not {text:?}")),
    )
}
