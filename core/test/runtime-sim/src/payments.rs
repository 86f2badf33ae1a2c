//! Payments that any instance books with plain commands, and repeats while their errors are transient.
//!
//! Each acknowledged payment is booked exactly once, and none that was rejected or reported as not applied.

use quorate_runtime::seams::sync::Mutex;
use quorate_runtime::store::Certainty;
use quorate_runtime::{Client, Instance, InstanceBuilder, Result, State, Table, TableMachine};
use quorate_simulation::{Application, Process};
use std::collections::BTreeMap;
use std::time::Duration;

/// How often each payment has been booked.
const BOOKED: Table<u64, u32> = Table::new("booked");
const MAX_ATTEMPTS: usize = 3;

/// It rejects commands at random, so that a delayed attempt would be accepted where its repetition was not.
pub(crate) struct Ledger(Process);

impl TableMachine for Ledger {
    const NAME: &'static str = "ledger";
    type Command = u64;
    type Response = u32;
    type Rejection = ();

    fn apply(&self, state: &mut State<'_>, payment: u64) -> Result<u32, ()> {
        let times = state.table(BOOKED).get(&payment).unwrap_or(0) + 1;
        state.table(BOOKED).insert(&payment, &times);
        if self.0.random(4) == 0 { Err(()) } else { Ok(times) }
    }
}

#[derive(Default)]
pub(crate) struct Payments {
    /// Whether each payment with a known outcome is booked.
    outcomes: Mutex<BTreeMap<u64, bool>>,
}

impl Payments {
    async fn pay(&self, ledger: &Client<Ledger>, process: &Process) -> Result<()> {
        let payment = process.random(u64::MAX);
        let mut outcome = ledger.execute(payment).await;
        for _ in 1..MAX_ATTEMPTS {
            if outcome.as_ref().is_err_and(quorate_runtime::machine::Error::is_transient) {
                process.sleep(Duration::from_millis(200)).await;
                outcome = ledger.execute(payment).await;
            }
        }
        match &outcome {
            Ok(Ok(times)) if *times > 1 => {
                process.fail(format!("payment {payment} is booked twice"));
            }
            Ok(answer) => self.outcomes.lock().extend([(payment, answer.is_ok())]),
            Err(error) if error.certainty() == Certainty::Unknown => {}
            Err(_) => self.outcomes.lock().extend([(payment, false)]),
        }
        Ok(outcome.map(drop)?)
    }
}

impl Application for Payments {
    type Service = Client<Ledger>;

    fn configure(&self, builder: InstanceBuilder, process: &Process) -> InstanceBuilder {
        builder.machine(Ledger(process.clone()))
    }

    async fn start(&self, instance: &Instance, _: &Process) -> Result<Client<Ledger>> {
        instance.machine()
    }

    async fn request(&self, ledger: &Client<Ledger>, process: &Process) -> Result<()> {
        let (first, second) =
            futures::future::join(self.pay(ledger, process), self.pay(ledger, process)).await;
        first.and(second)
    }

    async fn check(&self, ledger: &Client<Ledger>, _: &Process) -> Result<()> {
        let outcomes = self.outcomes.lock().clone();
        let booked = BTreeMap::from_iter(ledger.table(BOOKED).all().await?);
        assert_eq!(booked.iter().find(|(_, times)| **times > 1), None, "a payment is booked twice");
        for (payment, is_booked) in outcomes {
            assert_eq!(
                booked.contains_key(&payment),
                is_booked,
                "whether payment {payment} is booked"
            );
        }
        Ok(())
    }

    fn restored(&self) {
        self.outcomes.lock().retain(|_, is_booked| !*is_booked);
    }
}
