//! The texts of `--help`.

/// The help of a command, or the list of all commands if there is no such command.
pub(super) fn of(command: Option<&str>) -> String {
    match command {
        Some("dev") => [DEV, CLUSTER, BACKENDS].join("\n"),
        Some("server") => [SERVER, CLUSTER].join("\n"),
        Some("agent") => [AGENT, BACKENDS].join("\n"),
        Some("stop-pods") => STOP_PODS.to_owned(),
        Some("token") => TOKEN.to_owned(),
        Some("member") => MEMBER.to_owned(),
        Some("store") => STORE.to_owned(),
        Some("restore") => RESTORE.to_owned(),
        Some("force-new-cluster") => FORCE_NEW_CLUSTER.to_owned(),
        _ => COMMANDS.to_owned(),
    }
}

const COMMANDS: &str = "\
A Kubernetes cluster in one process or in many

Usage: mini-kube COMMAND [OPTIONS]

Commands:
  dev                Run a whole cluster in this process
  server             Run one of the servers of a cluster
  agent              Run a node, which joins a cluster and runs its pods
  stop-pods          Stop the pods that a cluster or an agent has left running
  token              Create, list and delete join tokens for nodes
  member             List, add, remove and replace the servers of a cluster
  store              Inspect, back up, compact and verify the store of a cluster
  restore            Create the data directory of a new cluster from a backup
  force-new-cluster  Make a server the only one of its cluster after the majority is lost

'mini-kube COMMAND --help' lists the options of a command.
";

const DEV: &str = "\
Run a whole cluster in this process, and serve the Kubernetes API

Usage: mini-kube dev --data-dir DIR [OPTIONS]

Options:
  --data-dir DIR                     Directory of the store, nodes and volumes; the next start continues with it
  --port PORT                        Port of the API; 0 selects a free one [default: 8001]
  --listen ADDRESS                   Address of the API; only a loopback address without --tls [default: 127.0.0.1]
  --tls                              Serve HTTPS and enforce RBAC; without it, any user of the machine can run pods
  --members N                        Number of store members: 1, 3 or 5 [default: 1]

Nodes:
  --agents N                         Number of nodes that run pods [default: 1; 0 with --simulated-nodes]
  --simulated-nodes N                Number of simulated nodes, whose pods only report that they run [default: 0]
  --images DIR                       Directory of images: NAME:TAG of a process pod is the program DIR/NAME/TAG
  --docker SOCKET                    Docker Engine for pods with runtimeClassName docker, such as /var/run/docker.sock
  --host-path DIR                    Directory that pods may mount as a hostPath volume; repeatable
  --node-address ADDRESS             Address of this machine at which nodes on other machines reach its pods
  --network-backend NAME             How packets travel to pods on other machines, see below [default: host-gw]
";

/// The options that `dev` and `server` share.
const CLUSTER: &str = "\
Pod network:
  --pod-networks                     Give each pod a network namespace; events report why if that is impossible
  --shared-network                   Let pods share the network of their machine, each with its own loopback address
                                     [default: network namespaces if the cluster is created as root]

API:
  --host NAME                        Name or address of the API for clients; repeatable, the kubeconfig has the first
  --kubeconfig FILE                  Kubeconfig to add the administrator to [default: kubeconfig in --data-dir]
  --pod-security LEVEL               Pod security of new namespaces: privileged [default], baseline or restricted
  --metrics URL[,URL]...             Server of custom and external metrics for HorizontalPodAutoscalers
  --metrics-ca FILE                  CA certificate of the metrics server, in PEM format
  --audit-policy-file FILE           Kubernetes' audit policy, which selects the requests to log
  --audit-log-path FILE              Audit log; - is the standard output
  --audit-log-maxsize MEGABYTES      Size at which the audit log is rotated [default: 100]
  --audit-log-maxbackup N            Number of rotated audit logs to keep [default: all]
  --audit-log-maxage DAYS            Number of days to keep rotated audit logs [default: no limit]

Store:
  --history TIME                     How long old revisions are kept for interrupted watches [default: 5m]
  --quota SIZE                       Maximum size on disk, without the Raft log [default: 2Gi]
  --encryption-provider-config FILE  Kubernetes' EncryptionConfiguration: which resources to encrypt, with which keys
";

const SERVER: &str = "\
Run one of the servers of a cluster, with TLS and RBAC

A cluster has 1, 3 or 5 servers, and clients can use any of them. The first start waits for all servers; after that, a
majority is enough.

Usage: mini-kube server --data-dir DIR --name NAME [OPTIONS]

Options:
  --data-dir DIR                     Directory of this server's data
  --name NAME                        Name of this server, as in --peers
  --listen ADDRESS:PORT              Address of the API [default: 127.0.0.1:6443]
  --peers NAME=ADDRESS:PORT[,...]    Peer addresses of all servers, the same list on each [default: only this server]
  --peer-ca FILE                     CA certificate with which servers verify each other, in PEM format
  --peer-cert FILE                   Certificate of this server for its peers; required beyond loopback addresses
  --peer-key FILE                    Private key of --peer-cert
  --join                             Join an existing cluster, after 'mini-kube member add' or 'replace'
";

const AGENT: &str = "\
Run a node, which joins a cluster and runs its pods

Usage: mini-kube agent --server URL --token-file FILE --name NAME [OPTIONS]

Options:
  --server URL[,URL]...   Servers of the cluster; if one does not answer, the agent uses another
  --token-file FILE       File with a join token, from 'mini-kube token create' or join-token of a server
  --token TOKEN           The join token itself; other users of the machine can see it in the list of processes
  --name NAME             Name of the node, unique in the cluster
  --data-dir DIR          Directory of the node's data [default: ./NAME]
  --images DIR            Directory of images: NAME:TAG of a process pod is the program DIR/NAME/TAG
  --docker SOCKET         Docker Engine for pods with runtimeClassName docker, such as /var/run/docker.sock
  --host-path DIR         Directory that pods may mount as a hostPath volume; repeatable
  --manifests DIR         Manifests of static pods, which run even if no server can be reached
  --address ADDRESS       Address of this machine at which servers reach the node [default: a loopback address]
  --pod-addresses RANGE   Addresses of this machine for pods, such as 10.1.2.0/24 [default: assigned by the cluster]
  --network-backend NAME  How packets travel to pods on other machines, see below [default: host-gw]

Pods keep running when the agent stops, and the next agent with the same name adopts them. SIGPWR announces that the
machine shuts down: the agent then terminates its pods first, critical ones last, and the cluster replaces them.
";

const STOP_PODS: &str = "\
Stop the pods that a cluster or an agent has left running

Usage: mini-kube stop-pods --data-dir DIR [OPTIONS]

Options:
  --data-dir DIR   Data directory of a cluster or an agent, which must not be running
  --docker SOCKET  Docker Engine of the pods with runtimeClassName docker

Containers get their stop signal, and are killed after their pod's grace period. Objects and volumes stay, so the next
start runs the pods again.
";

const BACKENDS: &str = "\
Network backends, the same for all nodes of a cluster:
  host-gw    Plain routes; all machines must be in one layer-2 network
  wireguard  Encrypted by the kernel's WireGuard module
  tls        Encrypted by the agents
  auto       wireguard between machines that support it, otherwise tls
";

const TOKEN: &str = "\
Create, list and delete join tokens, with which nodes get their first certificate

Usage: mini-kube token create [--node NAME] [--ttl TIME] [--description TEXT] [OPTIONS]
       mini-kube token list [OPTIONS]
       mini-kube token delete ID [OPTIONS]

Options:
  --node NAME         The only node that can use the token [default: the first one that does]
  --ttl TIME          How long the token is valid [default: 24h]
  --description TEXT  Text for 'mini-kube token list'
  --kubeconfig FILE   The administrator's kubeconfig [default: $KUBECONFIG]
  --data-dir DIR      Data directory of a server on this machine, which contains that kubeconfig

Servers keep another token in the file join-token of their data directories, for scripts on these machines. Any number
of nodes can join with it, and it does not expire: protect it like a key. If it is deleted, the next start of a server
creates a new one.
";

const MEMBER: &str = "\
List, add, remove and replace the servers of a cluster

Usage: mini-kube member COMMAND [OPTIONS]

Commands:
  list                         List the servers, and which one is the leader
  add NAME=ADDRESS:PORT        Add a server; then start it with --join
  remove NAME                  Remove a server permanently; then stop it
  replace NAME[=ADDRESS:PORT]  Replace a server whose data is lost; then start it with --join and no data
  move-leader NAME             Make another server the leader, with the kubeconfig of the current one

Options:
  --kubeconfig FILE            The administrator's kubeconfig [default: $KUBECONFIG]
  --data-dir DIR               Data directory of a server on this machine, which contains that kubeconfig
";

const STORE: &str = "\
Inspect, back up, compact and verify the store of a cluster

Usage: mini-kube store COMMAND [OPTIONS]

Commands:
  status             Show size, quota and alarms
  backup FILE        Write a backup of the whole store to a new file on this machine
  compact            Discard old revisions now; interrupted watches must start again
  defragment         Return the space of deleted objects to the disk
  verify             Check that all servers have the same data

Options:
  --kubeconfig FILE  The administrator's kubeconfig [default: $KUBECONFIG]
  --data-dir DIR     Data directory of a server on this machine, which contains that kubeconfig
";

const RESTORE: &str = "\
Create the data directory of a new cluster from a backup

Usage: mini-kube restore FILE dev --data-dir DIR [OPTIONS]
       mini-kube restore FILE server --data-dir DIR --name NAME [OPTIONS]

The options are those of 'mini-kube dev' or 'mini-kube server'. Start the cluster afterwards with the same ones. If it
has several servers, restore the same file on each.
";

const FORCE_NEW_CLUSTER: &str = "\
Make a server the only one of its cluster after the majority is lost

Usage: mini-kube force-new-cluster --data-dir DIR --name NAME [OPTIONS]

The options are those of 'mini-kube server', which must not be running. Never start the lost servers again with their
old data directories: add new ones with 'mini-kube member add'.
";
