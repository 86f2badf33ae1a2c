//! Where a program that is no instance finds the cluster.

use crate::operator::OperatorClient;
use crate::variables::{self, Apply, addresses};
use crate::{Error, Result, Secret};

const VARIABLES: &[(&str, Apply<Access>)] = &[
    ("QUORATE_ADDRESS", |access, text| Ok(Access { address: Some(text.into()), ..access })),
    ("QUORATE_SEEDS", |access, text| {
        Ok(Access { seeds: addresses(text).map(String::from).collect(), ..access })
    }),
    ("QUORATE_DNS", |access, text| Ok(Access { dns: Some(text.into()), ..access })),
    ("QUORATE_SECRET", |access, text| Ok(Access { secret: Some(text.parse()?), ..access })),
    ("QUORATE_SECRET_FILE", |access, path| {
        Ok(Access { secret: Some(Secret::read(path)?), ..access })
    }),
];

/// The settings of an instance that lead to its cluster.
#[derive(Clone, Debug, Default)]
pub(crate) struct Access {
    /// That of the instance on this machine.
    pub(crate) address: Option<String>,
    pub(crate) seeds: Vec<String>,
    pub(crate) dns: Option<String>,
    pub(crate) secret: Option<Secret>,
}

impl Access {
    pub(crate) fn from_env() -> Result<Self> {
        let (access, _) = variables::apply(Self::default(), VARIABLES, &|it| std::env::var_os(it))?;
        Ok(access)
    }

    pub(crate) async fn open(&self) -> Result<OperatorClient> {
        let seeds: Vec<_> =
            self.address.iter().chain(&self.seeds).chain(&self.dns).cloned().collect();
        if seeds.is_empty() {
            let reason = "none are set: give the host:port of an instance (QUORATE_SEEDS)";
            return Err(Error::setting("seeds", reason));
        }
        let reason = "is not set: give the cluster's (QUORATE_SECRET or QUORATE_SECRET_FILE)";
        let secret = self.secret.as_ref().ok_or_else(|| Error::setting("secret", reason))?;
        OperatorClient::open(seeds, secret).await
    }
}
