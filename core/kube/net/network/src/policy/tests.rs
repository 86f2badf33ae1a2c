//! Compares the table with a direct implementation of Kubernetes' documented rules for single
//! connections.

use super::*;
use crate::tests::{cached, cases, manifest, node};
use futures::FutureExt;
use proptest::prelude::*;
use quorate_reconcile::{Cache, Feeder, Subscription};
use quorate_resources::Object;
use quorate_types::GroupKind;
use serde_json::{Value, json};
use std::collections::BTreeMap;

pub(super) fn table(objects: impl IntoIterator<Item = Value>) -> PolicyTable {
    let whole = cached(objects).snapshot();
    let table = PolicyTable::read(&whole);
    // Nodes that may not see all pods get the same table.
    let feeder = cached([]);
    let nodes = whole.objects(&GroupKind::new("", "Node")).map(|node| Object::clone(&node));
    view(&whole).into_iter().chain(nodes).for_each(|object| feeder.put(object));
    assert_eq!(PolicyTable::read(&feeder.snapshot()), table);
    table
}

/// The namespaces `red` and `blue` have their names as labels.
const NAMESPACES: [&str; 2] = ["blue", "red"];

#[derive(Clone, Debug)]
struct APod {
    namespace: &'static str,
    app: &'static str,
    ip: Ipv4Addr,
    /// The number of its port `web`.
    web: u16,
}

#[derive(Clone, Debug)]
enum Other {
    /// Pods in the policy's namespace, of one application or all.
    Near(Option<&'static str>),
    /// Pods of one namespace or all, of one application or all.
    Far(Option<&'static str>, Option<&'static str>),
    /// A block except another one.
    Block(&'static str, &'static str),
}

#[derive(Clone, Debug)]
enum Port {
    All,
    Numbers(u16, u16),
    Web,
}

type Rule = (Vec<Other>, Vec<Port>);

#[derive(Clone, Debug)]
struct APolicy {
    namespace: &'static str,
    app: Option<&'static str>,
    ingress: Option<Vec<Rule>>,
    egress: Option<Vec<Rule>>,
}

fn labels(name: &str, value: Option<&str>) -> Value {
    value.map_or(json!({}), |value| json!({ "matchLabels": { name: value } }))
}

impl APod {
    fn object(&self) -> Value {
        let ports = json!([{ "name": "web", "containerPort": self.web }]);
        json!({ "apiVersion": "v1", "kind": "Pod", "status": { "podIP": self.ip.to_string() },
            "metadata": { "name": format!("p-{}", self.ip).replace('.', "-"), "namespace": self.namespace,
                "labels": { "app": self.app } },
            "spec": { "containers": [{ "name": "a", "ports": ports }] } })
    }
}

impl Other {
    fn json(&self) -> Value {
        match self {
            Self::Near(app) => json!({ "podSelector": labels("app", *app) }),
            Self::Far(team, None) => json!({ "namespaceSelector": labels("team", *team) }),
            Self::Far(team, app) => {
                json!({ "namespaceSelector": labels("team", *team), "podSelector": labels("app", *app) })
            }
            Self::Block(cidr, except) => json!({ "ipBlock": { "cidr": cidr, "except": [except] } }),
        }
    }

    fn is(&self, ip: Ipv4Addr, pod: Option<&APod>, namespace: &str) -> bool {
        let app = |wanted: &Option<&str>, pod: &APod| wanted.is_none_or(|app| app == pod.app);
        let block = |text: &str| Ranges::of(Ranges::parse(text)).contains(ip);
        match self {
            Self::Near(wanted) => {
                pod.is_some_and(|pod| pod.namespace == namespace && app(wanted, pod))
            }
            Self::Far(team, wanted) => pod.is_some_and(|pod| {
                team.is_none_or(|team| team == pod.namespace) && app(wanted, pod)
            }),
            Self::Block(cidr, except) => block(cidr) && !block(except),
        }
    }
}

impl Port {
    fn json(&self) -> Value {
        match self {
            Self::All => json!({ "protocol": "TCP" }),
            Self::Numbers(first, last) => {
                json!({ "protocol": "TCP", "port": first, "endPort": last })
            }
            Self::Web => json!({ "protocol": "TCP", "port": "web" }),
        }
    }

    fn is(&self, port: u16, pod: Option<&APod>) -> bool {
        match self {
            Self::All => true,
            Self::Numbers(first, last) => (*first..=*last).contains(&port),
            Self::Web => pod.is_some_and(|pod| pod.web == port),
        }
    }
}

impl APolicy {
    fn object(&self, number: usize) -> Value {
        let rules = |rules: &Option<Vec<Rule>>, peers: &str| -> Value {
            let rule = |(others, ports): &Rule| {
                let others: Vec<Value> = others.iter().map(Other::json).collect();
                json!({ peers: others, "ports": ports.iter().map(Port::json).collect::<Vec<_>>() })
            };
            rules.iter().flatten().map(rule).collect()
        };
        let types = [("Ingress", &self.ingress), ("Egress", &self.egress)];
        let types = types.into_iter().filter(|(_, rules)| rules.is_some()).map(|(name, _)| name);
        json!({ "apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy",
            "metadata": { "name": format!("n-{number}"), "namespace": self.namespace },
            "spec": { "podSelector": labels("app", self.app), "policyTypes": types.collect::<Vec<_>>(),
                "ingress": rules(&self.ingress, "from"), "egress": rules(&self.egress, "to") } })
    }
}

/// Whether policies allow a connection in one direction, by the documented rules.
fn free(
    policies: &[APolicy],
    rules: impl Fn(&APolicy) -> &Option<Vec<Rule>>,
    (pod, other): (Option<&APod>, (Ipv4Addr, Option<&APod>)),
    (port, at): (u16, Option<&APod>),
    outgoing: bool,
) -> bool {
    let Some(pod) = pod else { return true };
    let selects = |policy: &&APolicy| {
        policy.namespace == pod.namespace && policy.app.is_none_or(|app| app == pod.app)
    };
    let isolating: Vec<(&APolicy, &Vec<Rule>)> = policies
        .iter()
        .filter(selects)
        .filter_map(|policy| Some((policy, rules(policy).as_ref()?)))
        .collect();
    isolating.is_empty()
        || isolating.iter().any(|(policy, rules)| {
            rules.iter().any(|(others, ports)| {
                let suits = |by: Option<&Other>| {
                    // IP blocks have no named ports.
                    let named = !(outgoing && matches!(by, Some(Other::Block(..))));
                    let at = at.filter(|_| named);
                    by.is_none_or(|it| it.is(other.0, other.1, policy.namespace))
                        && (ports.is_empty() || ports.iter().any(|it| it.is(port, at)))
                };
                others.iter().any(|it| suits(Some(it))) || others.is_empty() && suits(None)
            })
        })
}

fn pods() -> impl Strategy<Value = Vec<APod>> {
    let one =
        (prop::sample::select(&NAMESPACES[..]), prop::sample::select(&["x", "y"][..]), 80..82_u16);
    prop::collection::vec(one, 1..6).prop_map(|all| {
        let pod = |(at, (namespace, app, web))| APod {
            namespace,
            app,
            web,
            ip: Ipv4Addr::new(10, 20, 1, at),
        };
        (2..).zip(all).map(pod).collect()
    })
}

fn policies() -> impl Strategy<Value = Vec<APolicy>> {
    let app = || prop::option::of(prop::sample::select(&["x", "y"][..]));
    let team = || prop::option::of(prop::sample::select(&NAMESPACES[..]));
    let blocks = ["10.20.1.0/30", "10.20.0.0/16", "192.0.2.0/24", "0.0.0.0/0", "10.20.1.3/32"];
    let block = prop::sample::select(blocks.to_vec());
    let other = prop_oneof![
        app().prop_map(Other::Near),
        (team(), app()).prop_map(|(team, app)| Other::Far(team, app)),
        (block.clone(), block).prop_map(|(cidr, except)| Other::Block(cidr, except)),
    ];
    let port = prop_oneof![
        Just(Port::All),
        Just(Port::Web),
        (79..82_u16, 0..3_u16).prop_map(|(first, more)| Port::Numbers(first, first + more)),
    ];
    let rule = (prop::collection::vec(other, 0..3), prop::collection::vec(port, 0..3));
    let rules = || prop::option::of(prop::collection::vec(rule.clone(), 0..3));
    let policy = (prop::sample::select(&NAMESPACES[..]), app(), rules(), rules());
    let policy = policy.prop_map(|(namespace, app, ingress, egress)| APolicy {
        namespace,
        app,
        ingress,
        egress,
    });
    prop::collection::vec(policy, 0..4)
}

/// The pods come first.
fn manifests(pods: &[APod], policies: &[APolicy]) -> Vec<Value> {
    let team = |it| manifest("Namespace", it, json!({ "metadata": { "labels": { "team": it } } }));
    let policies = policies.iter().enumerate().map(|(at, policy)| policy.object(at));
    pods.iter().map(APod::object).chain(policies).chain(NAMESPACES.map(team)).collect()
}

proptest! {
    #![proptest_config(cases(400))]

    #[test]
    fn a_node_decides_the_same_with_the_pods_of_its_scope(pods in pods(), policies in policies()) {
        let (own, endpoint) = (&pods[0], &pods[pods.len() - 1]);
        let slice = json!({ "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice",
            "metadata": { "name": "web", "namespace": "red" }, "endpoints": [{ "addresses": [endpoint.ip] }] });
        let mut objects = manifests(&pods, &policies);
        objects[0]["spec"]["nodeName"] = "a".into();
        let feeder = cached(objects.into_iter().chain([slice]));
        let (all, nodes) = (feeder.snapshot(), BTreeSet::from(["a".to_owned()]));
        let audiences = Audiences::read(&all);
        let kind = GroupKind::new("", "Pod");
        let is_needed = |audience: Audience| audience.is_on(&nodes) || audience.includes(&nodes);
        for pod in all.objects(&kind).filter(|pod| !is_needed(audiences.of(&pod.key()))) {
            feeder.remove(&kind, pod.key());
        }
        let (whole, scoped) = (PolicyTable::read(&all), PolicyTable::read(&feeder.snapshot()));
        prop_assert_eq!(scoped.at(own.ip), whole.at(own.ip));
        for client in [own.ip, Ipv4Addr::new(192, 0, 2, 7)] {
            for port in 79..83 {
                let allows = |it: &PolicyTable| it.allows(client.into(), (endpoint.ip, port).into(), Protocol::Tcp);
                prop_assert_eq!(allows(&scoped), allows(&whole));
            }
        }
    }

    #[test]
    fn a_connection_is_allowed_if_both_ends_allow_it(pods in pods(), policies in policies()) {
        let table = table(manifests(&pods, &policies));
        let outside = Ipv4Addr::new(192, 0, 2, 7);
        let all: Vec<(Ipv4Addr, Option<&APod>)> =
            pods.iter().map(|pod| (pod.ip, Some(pod))).chain([(outside, None)]).collect();
        for from in &all {
            for to in &all {
                for port in 79..83 {
                    let at = (port, to.1);
                    let expected = from.0 == to.0
                        || free(&policies, |it| &it.egress, (from.1, *to), at, true)
                            && free(&policies, |it| &it.ingress, (to.1, *from), at, false);
                    let found = table.allows(from.0.into(), (to.0, port).into(), Protocol::Tcp);
                    prop_assert_eq!(found, expected, "{:?} to {:?} at {}", from, to, port);
                }
            }
        }
    }
}

#[test]
fn nodes_reach_their_pods_regardless_of_policies() {
    let pod = APod { namespace: "red", app: "x", ip: Ipv4Addr::new(10, 20, 1, 2), web: 80 };
    let closed =
        APolicy { namespace: "red", app: None, ingress: Some(vec![]), egress: Some(vec![]) };
    let node = node("a", "10.20.1.0/24", &["192.168.7.1"]);
    let table = table([pod.object(), closed.object(0), node]);
    let may =
        |from: [u8; 4], to: [u8; 4]| table.allows(from.into(), (to, 80).into(), Protocol::Tcp);
    let own = [10, 20, 1, 2];
    for node in [[10, 20, 1, 1], [192, 168, 7, 1], [127, 0, 0, 1]] {
        assert!(may(node, own) && may(own, node), "{node:?}");
    }
    assert!(!may([10, 20, 1, 3], own) && !may(own, [10, 20, 1, 3]));
    assert!(may([10, 20, 1, 3], [10, 20, 1, 4]));
    assert!(!table.allows([10, 20, 1, 3].into(), (own, 80).into(), Protocol::Udp));
}

/// The clients whose connections the kernel of a machine drops until their pods are known.
fn unknown_clients(table: &PolicyTable, machine: &BTreeSet<Ipv4Addr>) -> Ranges {
    let filters = table.filters(machine, &crate::ClusterCidrs::around([10, 20, 0, 0].into()));
    Ranges::of(
        filters.egress.unknown.0.into_iter().map(|(first, last)| (first.into(), last.into())),
    )
}

#[test]
fn an_unknown_pod_address_may_be_restricted() {
    let pod = APod { namespace: "red", app: "x", ip: Ipv4Addr::new(10, 20, 1, 2), web: 80 };
    let node = json!({ "apiVersion": "v1", "kind": "Node", 
        "metadata": { "name": "a", "annotations": { (CHECK_ADDRESS): "10.20.1.254" } },
        "spec": { "podCIDR": "10.20.1.0/24" } });
    let closed = |egress: Option<Vec<Rule>>| {
        let policy = APolicy { namespace: "blue", app: None, ingress: Some(vec![]), egress };
        table([pod.object(), node.clone(), policy.object(0)])
    };
    let both = closed(Some(vec![]));
    let restricted = unknown_clients(&both, &BTreeSet::new());
    for (client, is_unknown) in [
        ([10, 20, 1, 1], false),
        ([10, 20, 1, 2], false),
        ([10, 20, 1, 3], true),
        ([10, 20, 1, 254], false),
        ([192, 168, 7, 9], false),
    ] {
        let client = Ipv4Addr::from(client);
        assert_eq!(both.is_unknown(client.into()), is_unknown, "{client}");
        assert_eq!(restricted.contains(client), is_unknown, "{client}");
    }
    assert!(!closed(None).is_unknown([10, 20, 1, 3].into()), "everybody may connect to others");
}

#[test]
fn the_unknown_addresses_of_this_machine_are_restricted_however_large_the_cluster_is() {
    let node = |number: u8| node(&format!("n{number}"), &format!("10.{number}.0.0/17"), &[]);
    let policy = APolicy { namespace: "blue", app: None, ingress: None, egress: Some(vec![]) };
    let table = table((1..=4).map(node).chain([policy.object(0)]));
    let restricted = unknown_clients(&table, &BTreeSet::from([[10, 4, 0, 1].into()]));
    assert!(
        [[10, 4, 0, 2], [10, 4, 127, 254]]
            .iter()
            .all(|ip| restricted.contains(Ipv4Addr::from(*ip)))
    );
}

#[test]
fn an_endpoint_on_another_machine_is_avoided_until_its_pod_is_known() {
    use crate::table::{Backing, Frontend};
    let node = node("far", "10.20.37.0/24", &[]);
    let pod = APod { namespace: "blue", app: "x", ip: Ipv4Addr::new(10, 20, 37, 2), web: 80 };
    let policy = APolicy { namespace: "red", app: None, ingress: Some(vec![]), egress: None };
    let endpoint = SocketAddr::from((pod.ip, 80));
    let service = Frontend { protocol: Protocol::Tcp, address: "10.20.130.1:80".parse().unwrap() };
    let backing = Backing { pods: [endpoint].into(), is_cluster_ip: true, ..Backing::default() };
    let mut kernel = crate::proxy::nftables::DesiredRules::default();
    kernel.change([(service, Some(backing))].into());
    let dialer = crate::Dialer::new(quorate_seams::ManualClock::new());
    for is_known in [false, true] {
        let objects =
            [node.clone(), policy.object(0)].into_iter().chain(is_known.then(|| pod.object()));
        let table = Arc::new(table(objects));
        dialer.set_policies(&table);
        assert_eq!(dialer.allows([192, 0, 2, 7].into(), endpoint, Protocol::Tcp, false), is_known);
        assert!(kernel.set_policies(table, BTreeSet::new()));
        for filter in [kernel.filters().ingress, kernel.filters().ingress_from_machine] {
            let is_dropped =
                filter.unknown.0.iter().any(|(first, last)| (*first..=*last).contains(&pod.ip));
            assert_eq!(is_dropped, !is_known);
        }
    }
}

/// A table and the audiences of pods, which follow a cache.
struct Following {
    _cache: Arc<Cache>,
    feeder: Feeder,
    changes: Subscription,
    live: LiveTable,
    audiences: Audiences,
    known: BTreeMap<ObjectKey, Audience>,
}

impl Following {
    fn new() -> Self {
        let (cache, feeder) = Cache::builder().synced(Arc::default(), []);
        let (snapshot, changes) = cache.subscribe();
        let changes = changes.only_if(|_| true);
        let live = LiveTable::new(&snapshot, Sources::read(&snapshot));
        let audiences = Audiences::read(&snapshot);
        let following =
            Self { _cache: cache, feeder, changes, live, audiences, known: BTreeMap::new() };
        following.put(manifest("Node", "a", json!({ "spec": { "podCIDR": "10.20.1.0/24" } })));
        following
    }

    fn put(&self, object: Value) {
        self.feeder.put(Object::from_value(object).unwrap());
    }

    fn catch_up(&mut self) {
        while let Some(Some(update)) = self.changes.next_merged().now_or_never() {
            let before = self.live.table.clone();
            assert!(
                self.live.apply(&update.snapshot, &update.changes) || before == self.live.table
            );
            let changed =
                self.audiences.apply(&update.snapshot, &update.changes).unwrap_or_else(|| {
                    self.known.clear();
                    update
                        .snapshot
                        .objects(&Pod::group_kind())
                        .map(|pod| Arc::new(pod.key()))
                        .collect()
                });
            for pod in changed {
                self.known.insert(ObjectKey::clone(&pod), self.audiences.of(&pod));
            }
        }
    }
}

proptest! {
    #![proptest_config(cases(60))]

    #[test]
    fn following_changes_equals_reading_everything(
        worlds in prop::collection::vec((pods(), policies()), 3),
        steps in prop::collection::vec((any::<prop::sample::Index>(), 0..5_u8, any::<bool>()), 50),
    ) {
        let mut objects: Vec<Value> = worlds.iter().flat_map(|(pods, policies)| manifests(pods, policies)).collect();
        objects.push(manifest("Namespace", "red", json!({ "metadata": { "labels": { "team": "blue" } } })));
        objects.push(manifest("EndpointSlice", "red/web", json!({ "endpoints": [{ "addresses": ["10.20.1.2"] }] })));
        let mut following = Following::new();
        for (index, action, is_batched) in steps {
            let mut object = Object::from_value(index.get(&objects).clone()).unwrap();
            if object.kind == "Pod" {
                object.body["spec"]["nodeName"] = json!(if action == 1 { "b" } else { "a" });
            }
            match action {
                0 => following.feeder.remove(&object.group_kind(), object.key()),
                _ => following.feeder.put(object),
            }
            if is_batched {
                continue;
            }
            following.catch_up();
            let snapshot = following.feeder.snapshot();
            prop_assert_eq!(&following.live.table, &PolicyTable::read(&snapshot));
            let audiences = Audiences::read(&snapshot);
            for pod in snapshot.objects(&Pod::group_kind()) {
                let known = following.known.get(&pod.key()).cloned().unwrap_or_default();
                prop_assert_eq!(known, audiences.of(&pod.key()));
            }
        }
    }
}

#[test]
fn a_new_application_takes_the_same_steps_beside_ten_times_as_many() {
    let policy = |name: &str, selector: &Value, ingress: Value| {
        json!({ "apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy",
            "metadata": { "name": name, "namespace": "red" },
            "spec": { "podSelector": selector, "policyTypes": ["Ingress"], "ingress": ingress } })
    };
    let [few, many] = [20, 200].map(|count| {
        let mut following = Following::new();
        following.put(policy("deny", &json!({}), json!([])));
        for number in 2..count {
            budget::SPENT.set(0);
            let name = format!("app{number}");
            let labels = json!({ "a": "shared", "app": name });
            let own = json!({ "matchLabels": labels });
            following.put(policy(&name, &own, json!([{ "from": [{ "podSelector": own }] }])));
            following.catch_up();
            let pod = json!({ "metadata": { "labels": labels }, "spec": { "nodeName": "a" },
                "status": { "podIP": format!("10.20.1.{number}") } });
            following.put(manifest("Pod", &format!("red/{name}"), pod));
            following.catch_up();
        }
        assert_eq!(following.live.table.isolated().count(), count - 2);
        budget::SPENT.get()
    });
    assert!(few > 0 && few == many, "{few} and {many}");
}
