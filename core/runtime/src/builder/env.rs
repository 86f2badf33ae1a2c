//! Settings from environment variables.

use super::InstanceBuilder;
use crate::variables::{self, Apply, addresses, list, unquoted};
use crate::{BackupSchedule, Error, Instance, Keyring, Result, Secret};
use quorate_types::{Quantity, go_duration};
use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::str::FromStr;
use std::time::Duration;

const DEFAULT_DATA_DIR: &str = "data";

const VARIABLES: &[(&str, Apply<InstanceBuilder>)] = &[
    ("QUORATE_DATA_DIR", |builder, text| Ok(builder.data_dir(text))),
    ("QUORATE_ADDRESS", |builder, text| Ok(builder.address(text))),
    ("QUORATE_LISTEN", |builder, text| Ok(builder.listen(text))),
    ("QUORATE_SEEDS", |builder, text| Ok(builder.seeds(addresses(text)))),
    ("QUORATE_DNS", |builder, text| Ok(builder.dns(text))),
    ("QUORATE_FOUNDER", |builder, text| Ok(builder.founder(parse(text, "an instance's id")?))),
    ("QUORATE_MAY_FOUND", |builder, text| Ok(builder.may_found(flag(text)?))),
    ("QUORATE_SECRET", |builder, text| Ok(builder.secret(text.parse()?))),
    ("QUORATE_SECRET_FILE", |builder, path| Ok(builder.secret(Secret::read(path)?))),
    ("QUORATE_NAME", |builder, text| Ok(builder.name(text))),
    ("QUORATE_ZONE", |builder, text| Ok(builder.zone(text))),
    ("QUORATE_LABELS", |builder, text| labels(builder, text)),
    ("QUORATE_CAPACITY", |builder, text| Ok(builder.capacity(parse(text, "a whole number")?))),
    ("QUORATE_OFFERS", |builder, text| offers(builder, text)),
    ("QUORATE_DEVICES", |builder, text| devices(builder, text)),
    ("QUORATE_LEASE", |builder, text| Ok(builder.lease(duration(text)?))),
    ("QUORATE_VOTERS", |builder, text| Ok(builder.voters(parse(text, "a whole number")?))),
    ("QUORATE_STANDBYS", |builder, text| Ok(builder.standbys(parse(text, "a whole number")?))),
    ("QUORATE_DRAIN_TIMEOUT", |builder, text| Ok(builder.drain_timeout(duration(text)?))),
    ("QUORATE_LEAVE_ON_STOP", |builder, text| Ok(builder.leave_on_stop(flag(text)?))),
    ("QUORATE_MAY_VOTE", |builder, text| Ok(builder.may_vote(flag(text)?))),
    ("QUORATE_MAY_LEAD", |builder, text| Ok(builder.may_lead(flag(text)?))),
    ("QUORATE_QUERIES_UNDER_LEADER_LEASE", |builder, text| {
        Ok(builder.queries_under_leader_lease(flag(text)?))
    }),
    ("QUORATE_REPLACE_VOTER_AFTER", |builder, text| {
        Ok(builder.replace_voter_after(duration(text)?))
    }),
    ("QUORATE_ENCRYPTION_KEYS_FILE", |builder, path| Ok(builder.encryption(Keyring::read(path)?))),
    ("QUORATE_QUOTA", |builder, text| Ok(builder.quota(bytes(text)?))),
    ("QUORATE_BACKUP_DIR", |builder, text| backups(builder, |it| it.dir(text))),
    ("QUORATE_BACKUP_INTERVAL", |builder, text| {
        let interval = duration(text)?;
        backups(builder, |it| it.interval(interval))
    }),
    ("QUORATE_BACKUP_RETENTION", |builder, text| {
        let retention = parse(text, "a whole number")?;
        backups(builder, |it| it.retention(retention))
    }),
    #[cfg(feature = "s3")]
    ("QUORATE_BACKUP_S3", |builder, text| backups(builder, |it| it.copy_to_s3(text))),
    #[cfg(not(feature = "s3"))]
    ("QUORATE_BACKUP_S3", needs_s3),
    #[cfg(feature = "http")]
    ("QUORATE_SERVE_PROBES", |builder, text| Ok(builder.serve_probes(text))),
    #[cfg(feature = "http")]
    ("QUORATE_SERVE_METRICS", |builder, text| Ok(builder.serve_metrics(text))),
    #[cfg(feature = "http")]
    ("QUORATE_SERVE_PAGE", |builder, text| Ok(builder.serve_page(text))),
    #[cfg(feature = "http")]
    ("QUORATE_PAGE_TOKEN", |builder, text| Ok(builder.page_token(text))),
    #[cfg(not(feature = "http"))]
    ("QUORATE_SERVE_PROBES", needs_http),
    #[cfg(not(feature = "http"))]
    ("QUORATE_SERVE_METRICS", needs_http),
    #[cfg(not(feature = "http"))]
    ("QUORATE_SERVE_PAGE", needs_http),
];

/// # Starting from the environment
impl Instance {
    /// A builder with the settings of the environment. Its methods override them.
    ///
    /// | variable | example |
    /// |---|---|
    /// | `QUORATE_DATA_DIR` | `/var/lib/shop`; `data` by default |
    /// | `QUORATE_ADDRESS`, `QUORATE_LISTEN`, `QUORATE_DNS` | `10.0.0.1:7400` |
    /// | `QUORATE_SEEDS` | `a:7400,b:7400,c:7400` |
    /// | `QUORATE_SECRET`, or `QUORATE_SECRET_FILE` | the output of `openssl rand -hex 32` |
    /// | `QUORATE_FOUNDER` | the id that a waiting instance logs |
    /// | `QUORATE_NAME`, `QUORATE_ZONE` | `shop-1` |
    /// | `QUORATE_LABELS` | `disk=ssd,http=10.0.0.1:8080` |
    /// | `QUORATE_OFFERS` | `cpu=4000,memory=8589934592` |
    /// | `QUORATE_DEVICES` | `gpu=0 1,tape=st0` |
    /// | `QUORATE_CAPACITY`, `QUORATE_VOTERS`, `QUORATE_STANDBYS` | `5` |
    /// | `QUORATE_MAY_FOUND`, `QUORATE_MAY_VOTE`, `QUORATE_MAY_LEAD`, `QUORATE_LEAVE_ON_STOP`, `QUORATE_QUERIES_UNDER_LEADER_LEASE` | `false` |
    /// | `QUORATE_LEASE`, `QUORATE_DRAIN_TIMEOUT`, `QUORATE_REPLACE_VOTER_AFTER` | `10s`, `1m30s` |
    /// | `QUORATE_ENCRYPTION_KEYS_FILE` | the file of a [`Keyring`] |
    /// | `QUORATE_QUOTA` | `8GiB` |
    /// | `QUORATE_BACKUP_DIR`, `QUORATE_BACKUP_INTERVAL`, `QUORATE_BACKUP_RETENTION`; any of them turns backups on | `/mnt/backups`, `1h`, `48` |
    /// | `QUORATE_BACKUP_S3`, with the feature `s3` | `s3://bucket/folder` |
    /// | `QUORATE_SERVE_PROBES`, `QUORATE_SERVE_METRICS`, `QUORATE_SERVE_PAGE`, with the feature `http` | `0.0.0.0:7480` |
    /// | `QUORATE_PAGE_TOKEN` | the output of `openssl rand -hex 16` |
    ///
    /// An empty variable counts as unset. Without any, the instance is a cluster of its own. With an
    /// address it needs seeds or a DNS name, so that a forgotten variable founds no second cluster.
    /// A value in quotes, a key that a list names twice, and a misspelt name of a variable are refused.
    ///
    /// # Errors
    /// [`Error::Setting`], which names the variable.
    pub fn from_env() -> Result<InstanceBuilder> {
        from_variables(&std::env::vars_os().collect())
    }
}

fn from_variables(environment: &BTreeMap<OsString, OsString>) -> Result<InstanceBuilder> {
    let lookup = |name: &str| environment.get(OsStr::new(name)).cloned();
    let (mut builder, found) =
        variables::apply(Instance::builder(DEFAULT_DATA_DIR), VARIABLES, &lookup)?;
    let set = environment.iter().filter(|(_, value)| !value.is_empty());
    for name in set.filter_map(|(name, _)| name.to_str()) {
        if let Some(meant) = near_miss(name).filter(|meant| !found.contains(meant)) {
            let reason = format!(
                "is not set, but {name} is, which has no meaning: correct or unset that variable"
            );
            return Err(Error::setting(meant, reason));
        }
    }
    if found.contains(&"QUORATE_ADDRESS") && !found.contains(&"QUORATE_SEEDS") {
        // The start refuses an empty list, unless the program adds seeds or there is a DNS name.
        builder = builder.seeds::<String>([]);
    }
    Ok(builder)
}

/// The variable that an unknown name differs from by a typing error: by letter case, and by at most one letter.
fn near_miss(name: &str) -> Option<&'static str> {
    let mut known = VARIABLES.iter().map(|(known, _)| *known);
    if !name.starts_with("QUORATE_") || known.clone().any(|known| known == name) {
        return None;
    }
    known.find(|known| strsim::osa_distance(&name.to_ascii_uppercase(), known) <= 1)
}

#[cfg(not(feature = "http"))]
fn needs_http(_: InstanceBuilder, _: &str) -> Result<InstanceBuilder> {
    Err(Error::other("needs a program with the feature `http` of quorate-runtime"))
}

#[cfg(not(feature = "s3"))]
fn needs_s3(_: InstanceBuilder, _: &str) -> Result<InstanceBuilder> {
    Err(Error::other("needs a program with the feature `s3` of quorate-runtime"))
}

/// Changes the schedule of backups, which any of its variables turns on.
fn backups(
    mut builder: InstanceBuilder,
    change: impl FnOnce(BackupSchedule) -> BackupSchedule,
) -> Result<InstanceBuilder> {
    let schedule = builder.store.backups.take().unwrap_or_default();
    Ok(builder.backups(change(schedule)))
}

fn labels(builder: InstanceBuilder, text: &str) -> Result<InstanceBuilder> {
    let labels = pairs(text, "key=value")?.into_iter();
    Ok(labels.fold(builder, |builder, (key, value)| builder.label(key, value)))
}

fn offers(builder: InstanceBuilder, text: &str) -> Result<InstanceBuilder> {
    pairs(text, "resource=amount")?.into_iter().try_fold(builder, |builder, (resource, amount)| {
        let is_misspelt = |usual: &&str| resource != *usual && resource.eq_ignore_ascii_case(usual);
        if let Some(usual) = ["cpu", "memory"].into_iter().find(is_misspelt) {
            return Err(invalid(resource, &format!("{usual:?} in lower case")));
        }
        Ok(builder.offer(resource, parse(amount, "a whole number")?))
    })
}

fn devices(builder: InstanceBuilder, text: &str) -> Result<InstanceBuilder> {
    let expected = "resource=names, with spaces between the names and commas between the resources";
    pairs(text, expected)?.into_iter().try_fold(builder, |builder, (resource, names)| {
        if names.contains('=') {
            return Err(invalid(text, expected));
        }
        if builder.profile.info.resources.contains_key(resource) {
            return Err(Error::other(format!(
                "names {resource:?}, and so does QUORATE_OFFERS: keep one of the two"
            )));
        }
        Ok(builder.offer_devices(resource, names.split_whitespace()))
    })
}

/// The items of a list such as `a=1,b=2`.
fn pairs<'t>(text: &'t str, expected: &str) -> Result<BTreeMap<&'t str, &'t str>> {
    let mut pairs = BTreeMap::new();
    for pair in list(text) {
        let (key, value) = pair.split_once('=').ok_or_else(|| invalid(pair, expected))?;
        let key = unquoted(key.trim())?;
        if pairs.insert(key, unquoted(value.trim())?).is_some() {
            return Err(Error::other(format!("names {key:?} twice: keep one of the two")));
        }
    }
    Ok(pairs)
}

fn duration(text: &str) -> Result<Duration> {
    go_duration::parse(text).ok_or_else(|| invalid(text, "a duration such as 10s or 1m30s"))
}

fn bytes(text: &str) -> Result<u64> {
    let quantity = text.trim_end_matches('B').replace(' ', "").parse::<Quantity>().ok();
    let bytes = quantity.and_then(|quantity| quantity.units().try_into().ok());
    bytes.ok_or_else(|| invalid(text, "a size such as 512MiB or 4GiB, or a number of bytes"))
}

/// In any letter case, as YAML allows.
fn flag(text: &str) -> Result<bool> {
    text.to_ascii_lowercase().parse().map_err(|_| invalid(text, "true or false"))
}

fn parse<T: FromStr>(text: &str, expected: &str) -> Result<T> {
    text.parse().map_err(|_| invalid(text, expected))
}

fn invalid(text: &str, expected: &str) -> Error {
    Error::other(format!("expected {expected}, found {text:?}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(variables: &[(&str, &str)]) -> Result<InstanceBuilder> {
        from_variables(&variables.iter().map(|(name, value)| (name.into(), value.into())).collect())
    }

    #[test]
    fn values_are_read_as_people_write_them() {
        let secret = Secret::generate().expose();
        let builder = read(&[
            ("QUORATE_ADDRESS", "a:1\r"),
            ("QUORATE_SEEDS", "a:1, b:1\r\nc:1 d:1,"),
            ("QUORATE_SECRET", &format!(" {secret}\n")),
            ("QUORATE_LABELS", "disk = ssd, url=/?a=b"),
            ("QUORATE_OFFERS", "cpu = 4000"),
            ("QUORATE_DEVICES", "gpu=0 1"),
            ("QUORATE_LEASE", "1m30s"),
            ("QUORATE_MAY_VOTE", "false"),
            ("QUORATE_LEAVE_ON_STOP", "True"),
            ("QUORATE_DRAIN_TIMEOUT", "5s"),
            ("QUORATE_STANDBYS", "0"),
            ("QUORATE_QUOTA", "64 MiB"),
            ("QUORATE_BACKUP_INTERVAL", "10m"),
            ("QUORATE_BACKUP_RETENTION", "3"),
            ("QUORATE_ZONE", ""),
        ])
        .unwrap();
        let own = builder.autopilot_settings().unwrap();
        assert_eq!(own.seeds, ["a:1", "b:1", "c:1", "d:1"]);
        assert!(!own.may_vote && builder.profile.leaves_on_stop);
        assert_eq!(own.standbys, Some(0));
        assert_eq!(builder.store.limits.quota, 64 << 20);
        let schedule = BackupSchedule::default().interval(Duration::from_secs(600)).retention(3);
        assert_eq!(format!("{:?}", builder.store.backups), format!("{:?}", Some(schedule)));
        assert_eq!(builder.profile.drain_timeout, Duration::from_secs(5));
        assert_eq!(builder.profile.lease, Duration::from_secs(90));
        let info =
            crate::InstanceInfo::default().with_label("disk", "ssd").with_label("url", "/?a=b");
        assert_eq!(builder.profile.info, info.with_resource("cpu", 4000).with_resource("gpu", 2));
        assert_eq!(builder.profile.devices["gpu"], ["0", "1"]);
        assert!(!format!("{builder:?}").contains(&secret));
    }

    #[test]
    fn an_error_names_its_variable_and_no_secret() {
        for (name, value) in [
            ("QUORATE_LEASE", "10"),
            ("QUORATE_VOTERS", "three"),
            ("QUORATE_LABELS", "ssd"),
            ("QUORATE_OFFERS", "memory=8Gi"),
            ("QUORATE_DEVICES", "gpu=0,1"),
            ("QUORATE_SECRET", "hunter2"),
            ("QUORATE_SECRET_FILE", "/no/such/file"),
        ] {
            let error = read(&[(name, value)]).unwrap_err().to_string();
            assert!(error.starts_with(name) && !error.contains("hunter2"), "{error}");
        }
    }

    #[test]
    fn values_that_would_be_misread_are_refused() {
        for (name, value, cause) in [
            ("QUORATE_DATA_DIR", "\"/data\"", "quotes"),
            ("QUORATE_ZONE", "'eu-1' # a comment", "quotes"),
            ("QUORATE_Data_Dir", "/data", "QUORATE_DATA_DIR"),
            ("QUORATE_LABELS", "disk=\"ssd\"", "quotes"),
            ("QUORATE_LABELS", "disk=ssd,disk=hdd", "twice"),
            ("QUORATE_OFFERS", "cpu=1,cpu=2", "twice"),
            ("QUORATE_OFFERS", "CPU=4000", "\"cpu\""),
            ("QUORATE_DEVICES", "gpu=0,gpu=1", "twice"),
            ("QUORATE_DEVICES", "gpu=0 1 tape=st0", "commas"),
            ("QUORATE_ENCRYPTION_KEY_FILE", "/keys", "QUORATE_ENCRYPTION_KEYS_FILE"),
            ("QUORATE_DATADIR", "/data", "QUORATE_DATA_DIR"),
            ("QUORATE_SEED", "a:1", "QUORATE_SEEDS"),
        ] {
            let error = read(&[(name, value)]).expect_err(value).to_string();
            assert!(error.contains(name) && error.contains(cause), "{error}");
        }
        assert!(read(&[("QUORATE_OFFERS", "gpu=5"), ("QUORATE_DEVICES", "gpu=0 1")]).is_err());
        assert!(read(&[("QUORATE_SEED", ""), ("QUORATE_META_DIR", "/meta")]).is_ok());
        // Kubernetes sets the first for a Service named `quorate`, and the supervisor sets the second.
        assert!(read(&[("QUORATE_PORT", "tcp://a:1"), ("QUORATE_DEVICES_GPU", "0")]).is_ok());
    }

    #[test]
    fn an_address_without_seeds_founds_nothing() {
        let builder = read(&[("QUORATE_ADDRESS", "a:1"), ("QUORATE_SEEDS", "")]).unwrap();
        let builder = builder.secret(Secret::generate());
        let error = builder.autopilot_settings().unwrap_err();
        assert!(matches!(error, Error::Setting { field: "seeds", .. }), "{error}");
        builder.seeds(["a:1"]).autopilot_settings().unwrap();
    }
}
