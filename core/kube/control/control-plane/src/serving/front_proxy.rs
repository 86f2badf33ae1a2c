//! The front proxy of API aggregation: its certificate authority, which all servers share through the store, and the
//! metrics that autoscalers read through it.
//!
//! The authority signs nothing else, because whoever has one of its certificates can act as any user towards
//! aggregated servers.

use crate::MetricsServer;
use crate::serving::Cause;
use crate::serving::renewal::Issued;
use crate::serving::stored::{read_or_make, renew_authority};
use quorate_resources::Objects;
use quorate_seams::{Seams, Task};
use quorate_server::Aggregator;
use quorate_server::access::User;
use quorate_server::pki::{Authority, PkiError};
use serde::{Deserialize, Serialize};

/// The key in the store.
const KEY: &str = "/quorate/front-proxy/credentials";
/// The common name in the client certificate.
pub(crate) const CLIENT_NAME: &str = "front-proxy-client";
const CUSTOM_METRICS: &str = "custom.metrics.k8s.io";

/// Certificate and key, in PEM.
#[derive(Serialize, Deserialize)]
struct Credentials {
    authority: String,
    authority_key: String,
}

impl Credentials {
    fn make(seams: &Seams) -> Result<Self, PkiError> {
        let authority = Authority::create("quorate-front-proxy", seams.clock.wall())?;
        Ok(Self { authority: authority.certificate().to_owned(), authority_key: authority.key() })
    }
}

/// Gives the aggregator a client certificate. Returns the certificate of the authority, which is created if the cluster
/// has none, and the task that renews the other.
pub(crate) async fn certify(
    aggregator: Aggregator,
    objects: &Objects,
) -> Result<(String, Task<()>), Cause> {
    renew_authority(objects, KEY).await?;
    let (stored, _) = read_or_make(objects, KEY, Credentials::make).await?;
    let authority = Authority::from_pem(&stored.authority, &stored.authority_key)?;
    let issue = move |issued: &Issued| -> Result<(), Cause> {
        Ok(aggregator.set_certificate(&authority.client(&User::new(CLIENT_NAME), issued.at)?)?)
    };
    let clock = objects.seams().clock.clone();
    let issued = Issued { at: clock.wall(), names: Vec::new() };
    issue(&issued)?;
    Ok((stored.authority, issued.renew("the front proxy's certificate", clock, Vec::new, issue)))
}

/// Custom and external metrics from the servers of their APIServices.
pub(crate) fn metrics(aggregator: Aggregator) -> MetricsServer {
    MetricsServer::through(move |mut path| {
        let aggregator = aggregator.clone();
        // The chart of the Prometheus adapter registers only the older version.
        if !aggregator.serves(CUSTOM_METRICS, "v1beta2") {
            let root = |version| format!("/apis/{CUSTOM_METRICS}/{version}/");
            path = path.replacen(&root("v1beta2"), &root("v1beta1"), 1);
        }
        Box::pin(
            async move { aggregator.get(&path).await.map(Vec::from).map_err(|it| it.to_string()) },
        )
    })
}

#[cfg(test)]
mod tests;
