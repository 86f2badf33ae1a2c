//! Rows that come and go, each placed twice. A timer makes a job due, and a reconciler then removes it.

use quorate_runtime::{
    Client, Instance, InstanceBuilder, Mirror, Next, Placement, Policy, Result, Schema, Serving,
    State, StateMachine, Table, Task, Timer,
};
use quorate_simulation::{Application, Process};
use serde::{Deserialize, Serialize};
use std::time::Duration;

const IDS: u64 = 5;
/// The jobs with lower ids have no deadline, so that some are left to be placed in the end.
const FIRST_TIMED: u64 = 2;
const REPLICAS: usize = 2;
const JOBS: Table<u64, Phase> = Table::new("jobs");
const DEADLINE: Timer<u64> = Timer::new("deadline");

#[derive(PartialEq, Serialize, Deserialize)]
enum Phase {
    Running,
    Due,
}

#[derive(Serialize, Deserialize)]
enum Command {
    Add { id: u64, millis: u64 },
    Expire(u64),
    Remove(u64),
}

struct Queue(Process);

impl StateMachine for Queue {
    const NAME: &'static str = "jobs";
    type Command = Command;
    type Response = ();
    type Rejection = String;
    type Value = ();

    fn schema(schema: &mut Schema<Self>) {
        schema.timer(DEADLINE, Command::Expire).reconciler(JOBS);
    }

    fn apply(&self, state: &mut State<'_>, command: Command) -> Result<(), String> {
        let jobs = state.table(JOBS);
        match command {
            Command::Add { id, millis } if !jobs.contains_key(&id) => {
                jobs.insert(&id, &Phase::Running);
                if id >= FIRST_TIMED {
                    state.timer(DEADLINE).set_after(&id, Duration::from_millis(millis));
                }
            }
            Command::Expire(id) if jobs.get(&id) == Some(Phase::Running) => {
                jobs.insert(&id, &Phase::Due);
            }
            Command::Expire(id) => self.0.fail(format!("the timer of job {id} fires twice")),
            Command::Remove(id) if jobs.get(&id) == Some(Phase::Due) => jobs.delete(&id),
            Command::Add { .. } | Command::Remove(_) => {}
        }
        Ok(())
    }
}

#[derive(Default)]
pub(crate) struct Jobs;

pub(crate) struct JobsService {
    queue: Client<Queue>,
    mirror: Mirror<Table<u64, Phase>>,
    placement: Placement<u64, Phase>,
    _serving: Serving,
    _reconciler: Task<()>,
}

impl Application for Jobs {
    type Service = JobsService;

    fn configure(&self, builder: InstanceBuilder, process: &Process) -> InstanceBuilder {
        builder.machine(Queue(process.clone()))
    }

    async fn start(&self, instance: &Instance, _: &Process) -> Result<JobsService> {
        let queue = instance.machine::<Queue>()?;
        let mirror = queue.mirror(JOBS).await?;
        let policy = Policy::new().replicas(REPLICAS);
        let placement = instance.place_rows("jobs", queue.table(JOBS), policy).await?;
        let serving = placement.serve(|assignment| async move {
            assignment.acquire().await;
            std::future::pending().await
        });
        let reconciler = instance.reconcile(queue.table(JOBS), |id, cx| async move {
            if cx.row() == Some(&Phase::Due) {
                cx.execute(Command::Remove(id)).await??;
            }
            Ok(Next::Done)
        });
        Ok(JobsService { queue, mirror, placement, _serving: serving, _reconciler: reconciler })
    }

    async fn request(&self, service: &JobsService, process: &Process) -> Result<()> {
        let add = Command::Add { id: process.random(IDS), millis: process.random(5000) };
        Ok(service.queue.execute(add).await??)
    }

    async fn check(&self, service: &JobsService, _: &Process) -> Result<()> {
        let rows = service.queue.table(JOBS).all().await?;
        let stored: Vec<u64> = rows.into_iter().map(|(id, _)| id).collect();
        let mirrored: Vec<u64> = service.mirror.snapshot()?.iter().map(|(id, _)| *id).collect();
        if stored != mirrored || stored.iter().any(|id| *id >= FIRST_TIMED) {
            return Err(format!("the jobs {stored:?} are left, and {mirrored:?} mirrored").into());
        }
        for id in stored {
            let owners = service.placement.owners(&id)?;
            if owners.len() != REPLICAS || owners[0].name() == owners[1].name() {
                return Err(format!("job {id} has the owners {owners:?}").into());
            }
        }
        Ok(())
    }
}
