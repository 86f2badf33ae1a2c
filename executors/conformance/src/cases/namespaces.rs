//! Namespaces that tasks share with their pod or their node, and their kernel parameters.

use crate::failure::{holds, same};
use crate::{Bench, Case, Failure, Need, Verdict};
use quorate_executor::{Error, NamespaceMode, Sysctl};

pub(super) const CASES: &[Case] = &[
    case!("namespaces.tasks_share_those_of_their_pod", of_pod, [Namespaces]),
    case!("namespaces.tasks_share_those_of_their_node", of_node, [Namespaces]),
    case!("namespaces.sysctls_are_set_for_the_pod_alone", sysctls, [Sysctls, Sandboxes]),
    case!("namespaces.sysctls_of_the_node_are_refused", refused, [Sysctls]),
];

const LINKS: [&str; 2] = ["/proc/self/ns/pid", "/proc/self/ns/ipc"];

/// The PID and IPC namespaces of a task that shares both like this.
async fn namespaces(
    b: &Bench<'_>,
    name: &str,
    mode: NamespaceMode,
) -> Result<Vec<String>, Failure> {
    let [pid, ipc] = LINKS.map(|path| format!("link={path}"));
    // The kernel reuses the numbers of namespaces, so the task has to stay.
    let mut spec = b.new_task(name, &[&pid, &ipc, "out=up", "hang"]);
    (spec.pid_namespace, spec.ipc_namespace) = (mode, mode);
    b.run_up(&spec).await?;
    Ok(b.texts(&spec)?.into_iter().take(LINKS.len()).collect())
}

async fn of_pod(b: &Bench<'_>) -> Verdict {
    let first = namespaces(b, "first", NamespaceMode::Pod).await?;
    same("the namespaces", first, namespaces(b, "second", NamespaceMode::Pod).await?)
}

async fn of_node(b: &Bench<'_>) -> Verdict {
    let link = |path: &&str| Ok(format!("link {}", std::fs::read_link(path)?.display()));
    let own: std::io::Result<Vec<String>> = LINKS.iter().map(link).collect();
    let own = own.map_err(Failure::kit("read its own namespaces"))?;
    same("the namespaces", own, namespaces(b, "main", NamespaceMode::Node).await?)
}

async fn sysctls(b: &Bench<'_>) -> Verdict {
    let wanted = [("net.ipv4.tcp_fin_timeout", "37"), ("kernel.msgmax", "8191")];
    let sysctls = wanted.map(|(name, value)| Sysctl::new(name, value));
    let paths: Vec<_> = sysctls.iter().map(Sysctl::path).collect();
    let of_node = || paths.iter().map(|it| std::fs::read_to_string(it).ok()).collect::<Vec<_>>();
    let (before, read) = (of_node(), |at: usize| format!("read={}", paths[at].display()));
    let mut spec = b.new_task("main", &[&read(0), &read(1), "hang"]);
    (spec.sandbox, spec.ipc_namespace, spec.sysctls) = (true, NamespaceMode::Pod, sysctls.into());
    b.keep(&spec.id);
    let opened = b.executor().open_sandbox(&spec.id.pod, None).await;
    opened.map_err(Failure::call("opening the sandbox"))?;
    b.run_task(&spec).await?;
    for (_, value) in wanted {
        b.said(&spec, &format!("read {value}")).await?;
    }
    same("the node's values", before, of_node())
}

async fn refused(b: &Bench<'_>) -> Verdict {
    let mut spec = b.new_task("main", &["exit=0"]);
    b.keep(&spec.id);
    // None of these exists, so nothing could change even if the task were started.
    for name in ["net.none", "kernel.shmnone", "vm.none"] {
        (spec.ipc_namespace, spec.sysctls) = (NamespaceMode::Node, vec![Sysctl::new(name, "1")]);
        let answer = b.executor().create_task(&spec).await;
        let is_refused = matches!(answer, Err(Error::Invalid { field: "sysctls", .. }));
        holds("it is refused", is_refused, (name, &answer))?;
    }
    Ok(())
}
