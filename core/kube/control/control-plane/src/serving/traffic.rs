//! What `/metrics` reports about the service proxy.

use quorate_metrics::{Page, Type};
use quorate_network::{Connections, ServiceTraffic};

/// Reads one value.
type Read<T> = fn(&T) -> u64;

/// Metrics of each address of a Service.
const SERVICES: [(&str, Type, Read<Connections>); 3] = [
    ("quorate_service_connections_total", Type::Counter, |seen| seen.forwarded),
    ("quorate_service_refused_total", Type::Counter, |seen| seen.refused),
    ("quorate_service_open_connections", Type::Gauge, |seen| seen.open),
];

/// Writes the metrics of a service proxy; only their names if there is none.
pub fn write_traffic(proxy: Option<&ServiceTraffic>, page: &mut Page) {
    let traffic = proxy.map(ServiceTraffic::read).unwrap_or_default();
    for (name, kind, read) in SERVICES {
        page.head(name, kind, "");
        for (address, seen) in &traffic {
            page.value(name, &[("address", &address.to_string())], read(seen));
        }
    }
    if let Some(traffic) = proxy {
        let name = "quorate_service_turned_away_total";
        page.head(name, Type::Counter, "Connections closed because there were too many.");
        page.value(name, &[], traffic.turned_away());
    }
}
