//! The states that the cluster has to reach. Each function returns what is still missing.

use crate::cluster::State;
use crate::history::{WORKLOAD_KINDS, has_ended, holds, node_of, number, taints};
use crate::plan::CPUS;
use crate::workload::{Kind, Workload};
use quorate_seams::Disk;
use std::fs;

fn require(is_true: bool, missing: impl FnOnce() -> String) -> Result<(), String> {
    if is_true { Ok(()) } else { Err(missing()) }
}

impl State {
    /// How many containers of a Deployment or StatefulSet run, and how many should on this number of nodes.
    fn replicas(&self, workload: &Workload, nodes: usize) -> (u64, u64) {
        let object = self.history.get(&workload.group_kind().kind, workload.name);
        let object = object.filter(|object| !object.metadata.is_deleting());
        let wanted = object.map_or(0, |object| number(object, "/spec/replicas"));
        let room = if workload.is_large() { (nodes * CPUS) as u64 } else { u64::MAX };
        let running = self.running().filter(|(_, _, task)| workload.owns(&task.pod)).count();
        (running as u64, wanted.min(room))
    }

    /// While one machine is off, Deployments and pods that ask for failover recover without the operator.
    pub(crate) fn has_failed_over(&self) -> Result<(), String> {
        for workload in self
            .plan
            .workloads
            .iter()
            .filter(|it| it.kind == Kind::Deployment || it.failover_after.is_some())
        {
            let (running, wanted) = self.replicas(workload, self.machines.len() - 1);
            require(running >= wanted, || {
                format!("{} runs {running} of {wanted} pods", workload.name)
            })?;
        }
        Ok(())
    }

    pub(crate) fn has_finished_jobs(&self) -> bool {
        self.history.all("Job").all(|job| holds(job, "Complete"))
    }

    /// No pod is bound to the node.
    pub(crate) fn is_vacated(&self, node: &str) -> Result<(), String> {
        match self.history.all("Pod").find(|pod| node_of(pod) == Some(node)) {
            Some(pod) => Err(format!("pod {} is still bound to {node}", pod.metadata.name)),
            None => Ok(()),
        }
    }

    /// All nodes are ready, exactly the pods of the API run, and all workloads have what they ask for.
    pub(crate) fn has_converged(&self) -> Result<(), String> {
        self.has_recovered()?;
        for name in self.machines.values().map(|machine| &machine.name) {
            let node = self.history.get("Node", name);
            let is_ready = node.is_some_and(|node| holds(node, "Ready") && taints(node).is_empty());
            require(is_ready, || format!("{name} is missing, tainted or not ready"))?;
        }
        for pod in self.history.all("Pod") {
            let name = &pod.metadata.name;
            require(!pod.metadata.is_deleting(), || format!("pod {name} is still terminating"))?;
            let runs = self.running().any(|(_, id, _)| Some(&id.pod) == pod.metadata.uid.as_ref());
            let (is_due, is_ready) =
                (node_of(pod).is_some() && !has_ended(pod), holds(pod, "Ready"));
            require(runs == is_due && is_ready == is_due, || {
                format!("pod {name} should run: {is_due}, runs: {runs}, is ready: {is_ready}")
            })?;
        }
        for (host, id, task) in self.running() {
            let exists = self.history.pod(&id.pod).is_some();
            require(exists, || format!("pod {} is gone, but runs on {host:?}", task.pod))?;
        }
        self.plan.workloads.iter().try_for_each(|workload| self.is_settled(workload))
    }

    fn is_settled(&self, workload: &Workload) -> Result<(), String> {
        let name = workload.name;
        let Some(object) = self.history.get(&workload.group_kind().kind, name) else {
            let is_left = self.history.all("Pod").any(|pod| workload.owns(&pod.metadata.name));
            return require(!is_left, || format!("{name} is deleted, but has pods"));
        };
        let is_settled = if workload.kind == Kind::Job {
            holds(object, "Complete")
                && number(object, "/status/succeeded") == workload.completions()
        } else {
            let (running, wanted) = self.replicas(workload, self.machines.len());
            require(running == wanted, || format!("{name} runs {running} of {wanted} pods"))?;
            number(object, "/status/readyReplicas") == wanted
                && number(object, "/status/updatedReplicas") == number(object, "/spec/replicas")
        };
        let status = object.pointer("/status").unwrap_or_default();
        require(is_settled && !object.metadata.is_deleting(), || {
            format!("{name} has the status {status}")
        })
    }

    /// Nothing of any workload is left, neither in the store nor on a machine.
    pub(crate) fn is_empty(&self) -> Result<(), String> {
        if let Some(left) = WORKLOAD_KINDS.iter().find_map(|kind| self.history.all(kind).next()) {
            return Err(format!("{} {} is left", left.kind, left.metadata.name));
        }
        for machine in self.machines.values() {
            let node = &machine.name;
            require(machine.tasks.is_empty(), || format!("a container is left on {node}"))?;
            let records = machine.disk.list(&machine.dir.join("journal")).unwrap_or_default();
            // Records that a power failure has damaged are kept for inspection, under other names.
            let record = records.iter().find(|name| name.ends_with(".json"));
            require(record.is_none(), || format!("the record {record:?} is left on {node}"))?;
            let directories = fs::read_dir(machine.dir.join("pods")).map_or(0, Iterator::count);
            require(directories == 0, || format!("the directory of a pod is left on {node}"))?;
        }
        Ok(())
    }
}
