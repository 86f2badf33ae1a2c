//! Tests with the real kubectl, one script per topic, in this machine's version and in 1.20. Debian's build
//! of the latter can write neither credentials nor disruption budgets, so it is not used for these scripts.

use crate::script::{self, Kubectl};

/// One test for each script.
macro_rules! tests {
    ($kubectl:ident, secured: $secured:literal, $($name:ident),*) => {
        $(
            #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            async fn $name() {
                script::run(stringify!($name), $secured, Kubectl::$kubectl).await;
            }
        )*
    };
}

macro_rules! scripts {
    (open: $($open:ident),*; new: $($new:ident),*; users: $($users:ident),*;) => {
        tests!(New, secured: false, $($open,)* $($new),*);
        tests!(New, secured: true, $($users),*);

        mod old {
            use super::*;
            tests!(Old, secured: false, $($open),*);
        }

        const SCRIPTS: &[&str] = &[$(stringify!($open),)* $(stringify!($new),)* $(stringify!($users),)*];
    };
}

scripts!(
    open:
    about,
    apply,
    autoscale,
    cronjobs,
    custom,
    daemonsets,
    delete,
    events,
    get,
    jobs,
    more,
    nodes,
    policy,
    rollout,
    server_side_apply,
    statefulsets,
    top,
    volumes,
    write;
    new: disruption, mutation;
    users: access, accounts, users;
);

#[test]
fn every_script_is_run() {
    let counts = script::counts();
    let mut scripts = SCRIPTS.to_vec();
    scripts.sort_unstable();
    assert!(counts.keys().eq(scripts.iter()), "{counts:?}");
    println!("kubectl: {} cases in {} scripts", counts.values().sum::<usize>(), counts.len());
}
