//! `/metrics/cadvisor` and `/metrics/resource`. Each sample has the time of its measurement, as with cAdvisor.

use super::cgroup::Figures;
use super::{ContainerStats, PodStats, Scrape, Stats};
use quorate_executor::cgroup::PERIOD_US;
use quorate_metrics::{Page, Type};
use quorate_types::Quantity;

/// A name without its prefix, the help, and the value. That of a name with `seconds` is in microseconds.
type Metric<T> = (&'static str, &'static str, fn(&T) -> Option<u64>);

/// The labels of the whole machine.
const MACHINE: &str = r#"container="",id="/",image="",name="",namespace="",pod="""#;

const CPU: Metric<Option<u64>> = ("cpu_usage_seconds_total", "CPU time used.", |it| *it);
const WORKING_SET: Metric<Figures> =
    ("memory_working_set_bytes", "Memory without inactive files.", |it| it.working_set);
const DETAILS: [Metric<Figures>; 9] = [
    ("cpu_cfs_periods_total", "Periods of the CPU limit.", |it| it.periods),
    ("cpu_cfs_throttled_periods_total", "Periods in which the limit was reached.", |it| {
        it.throttled_periods
    }),
    ("cpu_cfs_throttled_seconds_total", "Time spent throttled.", |it| it.throttled_us),
    ("memory_usage_bytes", "Memory with all cached files.", |it| it.memory),
    ("memory_rss", "Anonymous memory in bytes.", |it| it.rss),
    ("memory_cache", "Cached files in bytes.", |it| it.cache),
    ("memory_swap", "Swap space in bytes.", |it| it.swap),
    ("threads", "Number of threads.", |it| it.threads),
    ("last_seen", "When it was measured.", |it| Some(it.at_ms.unsigned_abs() / 1000)),
];
const STARTED: Metric<Spec> =
    ("start_time_seconds", "When it started.", |it| Some(it.started_ms * 1000));
const LIMITS: [Metric<Spec>; 3] = [
    ("spec_memory_limit_bytes", "The memory limit, or 0.", |it| {
        it.memory.map_or(0, Quantity::units).try_into().ok()
    }),
    ("spec_cpu_quota", "Microseconds of CPU in a period.", |it| {
        (it.cpu?.milli() * 100).try_into().ok()
    }),
    ("spec_cpu_period", "Microseconds of a period.", |it| it.cpu.and(Some(PERIOD_US))),
];
const DISKS: [Metric<[u64; 4]>; 4] = [
    ("reads_bytes_total", "Bytes read.", |it| Some(it[0])),
    ("writes_bytes_total", "Bytes written.", |it| Some(it[1])),
    ("reads_total", "Completed reads.", |it| Some(it[2])),
    ("writes_total", "Completed writes.", |it| Some(it[3])),
];
const NETWORK: [Metric<[u64; 4]>; 4] = [
    ("bytes_total", "Bytes.", |it| Some(it[0])),
    ("packets_total", "Packets.", |it| Some(it[1])),
    ("errors_total", "Errors.", |it| Some(it[2])),
    ("packets_dropped_total", "Dropped packets.", |it| Some(it[3])),
];

struct Spec {
    started_ms: u64,
    cpu: Option<Quantity>,
    memory: Option<Quantity>,
}

/// Formatted labels, the time of a measurement, and its result.
type Series<T> = (String, i64, T);

fn write<T>(page: &mut Page, prefix: &str, metrics: &[Metric<T>], all: &[Series<T>]) {
    for (name, help, read) in metrics {
        let (is_time, name) = (name.contains("seconds"), format!("{prefix}_{name}"));
        page.head(&name, if name.ends_with("_total") { Type::Counter } else { Type::Gauge }, help);
        for (labels, at_ms, measured) in all {
            match read(measured) {
                Some(it) if is_time => page.sample(
                    &name,
                    labels,
                    format_args!("{}.{:06}", it / 1_000_000, it % 1_000_000),
                    *at_ms,
                ),
                Some(value) => page.sample(&name, labels, value, *at_ms),
                None => {}
            }
        }
    }
}

fn write_cpu(page: &mut Page, prefix: &str, all: &[Series<Figures>]) {
    let all = all.iter().map(|(labels, _, it)| (labels.clone(), it.cpu_at_ms(), it.cpu_us));
    write(page, prefix, &[CPU], &Vec::from_iter(all));
}

fn series(labels: String, figures: Figures) -> Series<Figures> {
    (labels, figures.at_ms, figures)
}

fn labels(pod: &PodStats, more: &[(&str, &str)]) -> String {
    Page::format_labels(
        &[more, &[("namespace", pod.namespace()), ("pod", &pod.runs.key.name)]].concat(),
    )
}

/// The path of a pod's control group; only its name if the containers are not below it.
fn group_of(pod: &PodStats) -> String {
    let name = format!("/{}_pod", pod.uid);
    let above = pod.containers.iter().find_map(|it| Some(it.groups.path.split_once(&name)?.0));
    [above.unwrap_or_default(), &name].concat()
}

fn containers(
    pods: &[PodStats],
    labels: fn(&PodStats, &ContainerStats) -> String,
) -> (Vec<Series<Figures>>, Vec<Series<Spec>>) {
    let all = pods.iter().flat_map(|pod| pod.containers.iter().map(move |it| (pod, it)));
    let both = all.map(|(pod, it)| {
        let (labels, started_ms) = (labels(pod, it), it.run.started.started_ms.unsigned_abs());
        let spec = Spec { started_ms, cpu: pod.limit(it, "cpu"), memory: pod.limit(it, "memory") };
        (series(labels.clone(), it.figures.clone()), (labels, it.figures.at_ms, spec))
    });
    both.unzip()
}

pub(super) fn all(stats: &Stats, Scrape { pods, uplink }: &Scrape) -> String {
    let (mut page, now) = (Page::default(), stats.now_ms());
    let (mut all, specs) = containers(pods, |pod, ContainerStats { run, groups, .. }| {
        // Queries take a series without an image for that of a pod.
        let image = if run.image.is_empty() { &pod.runs.executor } else { &run.image };
        labels(
            pod,
            &[
                ("container", &run.task.name),
                ("id", &groups.path),
                ("image", image),
                ("name", &groups.name),
            ],
        )
    });
    write(&mut page, "container", &[&LIMITS[..], &[STARTED]].concat(), &specs);
    let disks = all.iter().flat_map(|(labels, _, figures)| {
        figures
            .disks
            .iter()
            .map(move |(name, it)| (format!("{labels},device=\"{name}\""), now, *it))
    });
    write(&mut page, "container_fs", &DISKS, &disks.collect::<Vec<_>>());
    let machine = stats.machine.measure(now);
    all.push(series(MACHINE.to_owned(), machine.figures));
    write(&mut page, "container", &DETAILS, &all);
    let of_pod = |pod: &PodStats, image, name: &str| {
        labels(pod, &[("container", ""), ("id", &group_of(pod)), ("image", image), ("name", name)])
    };
    all.extend(pods.iter().map(|pod| series(of_pod(pod, "", ""), pod.total())));
    write(&mut page, "container", &[WORKING_SET], &all);
    all.iter_mut().for_each(|(labels, ..)| labels.push_str(r#",cpu="total""#));
    write_cpu(&mut page, "container", &all);
    // With a kubelet, the network belongs to the pause container.
    let traffic = pods.iter().filter_map(|pod| {
        let ([received, sent], labels) =
            (pod.network?, of_pod(pod, "pause", "POD") + r#",interface="eth0""#);
        Some(((labels.clone(), now, received), (labels, now, sent)))
    });
    let of_machine = uplink.clone().map(|(name, [received, sent])| {
        let labels = format!("{MACHINE},{}", Page::format_labels(&[("interface", &name)]));
        ((labels.clone(), now, received), (labels, now, sent))
    });
    let (received, sent): (Vec<_>, Vec<_>) = traffic.chain(of_machine).unzip();
    write(&mut page, "container_network_receive", &NETWORK, &received);
    write(&mut page, "container_network_transmit", &NETWORK, &sent);
    let capacity = |resource| stats.node.capacity(resource).units();
    page.one("machine_cpu_cores", Type::Gauge, "Logical cores.", capacity("cpu"));
    page.one("machine_memory_bytes", Type::Gauge, "Installed memory.", capacity("memory"));
    page.one("container_scrape_error", Type::Gauge, INCOMPLETE, is_incomplete(pods));
    page.into_text()
}

const INCOMPLETE: &str = "1 if a container could not be measured.";

fn is_incomplete(pods: &[PodStats]) -> u8 {
    pods.iter().flat_map(|pod| &pod.containers).any(|it| !it.figures.is_complete()).into()
}

pub(super) fn resource(stats: &Stats, pods: &[PodStats]) -> String {
    let (mut page, metrics) =
        (Page::default(), [WORKING_SET, ("swap_usage_bytes", "Swap space.", |it| it.swap)]);
    let (all, specs) = containers(pods, |pod, it| labels(pod, &[("container", &it.run.task.name)]));
    let totals = pods.iter().map(|pod| series(labels(pod, &[]), pod.total())).collect();
    let node = vec![series(String::new(), stats.machine.measure(stats.now_ms()).figures)];
    for (prefix, all) in [("container", all), ("pod", totals), ("node", node)] {
        write_cpu(&mut page, prefix, &all);
        write(&mut page, prefix, &metrics, &all);
    }
    write(&mut page, "container", &[STARTED], &specs);
    page.one("resource_scrape_error", Type::Gauge, INCOMPLETE, is_incomplete(pods));
    page.into_text()
}
