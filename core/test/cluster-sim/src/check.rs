//! The checks: of every start and stop of a container (`tasks`), of every revision of the store (`objects`), and of the
//! states that the cluster has to reach once the faults have ended (`convergence`).

mod convergence;
mod objects;
mod tasks;
