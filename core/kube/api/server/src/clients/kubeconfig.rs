//! Kubeconfig files, with which `kubectl` and other clients find the API and authenticate.

use crate::pki::{KeyPair, write_private};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quorate_resources::manifest;
use quorate_seams::disk::sync_file;
use rustix::fs::{Mode, OFlags};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use std::fmt;
use std::fs::{File, Metadata, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown};
use std::path::Path;

/// A kubeconfig with one cluster and one user.
#[derive(Clone, Debug)]
pub struct Kubeconfig {
    name: String,
    server: String,
    /// URLs by the names of their servers.
    servers: BTreeMap<String, String>,
    authority: Option<String>,
    user: KubeconfigUser,
    mode: Option<u32>,
}

/// The credentials of a user.
#[derive(Clone)]
pub enum KubeconfigUser {
    /// No credentials.
    Nobody,
    /// A client certificate.
    Certificate(KeyPair),
    /// A bearer token.
    Token(String),
}

/// Credentials are secret and are not printed.
impl fmt::Debug for KubeconfigUser {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Nobody => "Nobody",
            Self::Certificate(_) => "Certificate(..)",
            Self::Token(_) => "Token(..)",
        })
    }
}

impl Kubeconfig {
    /// For the server at a URL, without credentials.
    #[must_use]
    pub fn new(name: impl Into<String>, server: impl Into<String>) -> Self {
        let (name, server) = (name.into(), server.into());
        Self {
            name,
            server,
            servers: BTreeMap::new(),
            authority: None,
            user: KubeconfigUser::Nobody,
            mode: None,
        }
    }

    /// Accepts only server certificates of this authority, given in PEM format.
    #[must_use]
    pub fn authority(mut self, certificate: impl Into<String>) -> Self {
        self.authority = Some(certificate.into());
        self
    }

    /// Adds a server of the same cluster. `kubectl` talks to one server, so each gets a context of its own:
    /// `CLUSTER@SERVER`.
    #[must_use]
    pub fn with_server(mut self, name: impl Into<String>, url: impl Into<String>) -> Self {
        self.servers.insert(name.into(), url.into());
        self
    }

    /// The URLs of all servers, beginning with [`Kubeconfig::server`].
    pub fn servers(&self) -> impl Iterator<Item = &str> {
        let others = self.servers.values().filter(|url| **url != self.server);
        [&self.server].into_iter().chain(others).map(String::as_str)
    }

    /// Sets the credentials.
    #[must_use]
    pub fn user(mut self, user: KubeconfigUser) -> Self {
        self.user = user;
        self
    }

    /// Sets the permissions with which [`Kubeconfig::write`] leaves the file.
    #[must_use]
    pub fn mode(self, mode: u32) -> Self {
        Self { mode: Some(mode), ..self }
    }

    /// The URL of the server.
    #[must_use]
    pub fn server(&self) -> &str {
        &self.server
    }

    /// The certificate of the only accepted authority, in PEM format.
    #[must_use]
    pub fn trusted(&self) -> Option<&str> {
        self.authority.as_deref()
    }

    /// The credentials.
    #[must_use]
    pub fn credentials(&self) -> &KubeconfigUser {
        &self.user
    }

    /// Reads the cluster and the user of a file's current context, and the certificates and keys in the files that they
    /// name.
    ///
    /// # Errors
    /// The operating system's error, or the file lacks that context or the credentials of its user.
    pub fn read(path: &Path) -> io::Result<Self> {
        Self::of(&Value::Object(fields(path)?), path).ok_or_else(|| {
            io::Error::other(
                "unsupported kubeconfig: its current context needs a cluster, and a user whose \
                 token is in the file, or whose certificate and key can be read",
            )
        })
    }

    fn of(config: &Value, path: &Path) -> Option<Self> {
        let context = entry(config, "context", config.get("current-context")?)?;
        let name = context.get("cluster")?;
        let cluster = entry(config, "cluster", name)?;
        let user = entry(config, "user", context.get("user")?)?;
        let decoded = |from: &Value, field: &str| {
            let bytes = match from.get(format!("{field}-data")) {
                Some(data) => STANDARD.decode(data.as_str()?).ok()?,
                // As for `kubectl`, a relative path begins at the kubeconfig's directory.
                None => std::fs::read(path.parent()?.join(from.get(field)?.as_str()?)).ok()?,
            };
            manifest::text(field, bytes).ok()
        };
        let mut read = Self::new(name.as_str()?, cluster.get("server")?.as_str()?);
        read.authority = decoded(cluster, "certificate-authority");
        for other in config.get("clusters")?.as_array()? {
            let name = other["name"].as_str().and_then(|name| server_name(&read.name, name));
            let is_same = decoded(&other["cluster"], "certificate-authority") == read.authority;
            if let Some((name, url)) =
                name.zip(other["cluster"]["server"].as_str()).filter(|_| is_same)
            {
                read.servers.insert(name.to_owned(), url.to_owned());
            }
        }
        let certificate = decoded(user, "client-certificate");
        let key = decoded(user, "client-key");
        if let Some((certificate, key)) = certificate.zip(key) {
            read.user = KubeconfigUser::Certificate(KeyPair { certificate, key });
        } else if let Some(token) = user.get("token") {
            read.user = KubeconfigUser::Token(token.as_str()?.to_owned());
        } else if *user != json!({}) {
            return None;
        }
        Some(read)
    }

    /// The contents of a new file as JSON, which is also YAML.
    #[must_use]
    pub fn text(&self) -> String {
        self.added_to(Map::new())
    }

    /// The contents of a file with this cluster, user and context, which replace those of the same name.
    fn added_to(&self, mut file: Map<String, Value>) -> String {
        let encoded = |text: &String| STANDARD.encode(text);
        let mut cluster = json!({ "server": self.server });
        if let Some(authority) = &self.authority {
            cluster["certificate-authority-data"] = json!(encoded(authority));
        }
        let user = match &self.user {
            KubeconfigUser::Nobody => json!({}),
            KubeconfigUser::Token(token) => json!({ "token": token }),
            KubeconfigUser::Certificate(pair) => json!({
                "client-certificate-data": encoded(&pair.certificate),
                "client-key-data": encoded(&pair.key),
            }),
        };
        let name = &self.name;
        let context = |of: &str| json!({ "name": of, "context": { "cluster": of, "user": name } });
        let mut clusters = vec![json!({ "name": name, "cluster": cluster })];
        let mut contexts = vec![context(name)];
        for (server, url) in &self.servers {
            let name = format!("{name}@{server}");
            cluster["server"] = json!(url);
            clusters.push(json!({ "name": name, "cluster": cluster }));
            contexts.push(context(&name));
        }
        let users = vec![json!({ "name": name, "user": user })];
        // Entries of servers that have left the cluster go, too.
        let is_own = |other: &str| {
            other == name || !self.servers.is_empty() && server_name(name, other).is_some()
        };
        for (list, mut entries) in
            [("clusters", clusters), ("users", users), ("contexts", contexts)]
        {
            if let Some(Value::Array(others)) = file.remove(list) {
                entries.extend(
                    others.into_iter().filter(|other| !other["name"].as_str().is_some_and(is_own)),
                );
            }
            file.insert(list.to_owned(), Value::Array(entries));
        }
        file.insert("apiVersion".to_owned(), json!("v1"));
        file.insert("kind".to_owned(), json!("Config"));
        file.insert("current-context".to_owned(), json!(name));
        file.entry("preferences").or_insert_with(|| json!({}));
        format!("{:#}\n", Value::Object(file))
    }

    /// Writes the file atomically, readable by its owner only. Clusters, users and contexts of other names stay in an
    /// existing file, but the context of this cluster becomes the current one.
    ///
    /// A file of this user that already has credentials of this name keeps its group and mode: it was shared on purpose.
    ///
    /// # Errors
    /// The operating system's error, or the existing file is not a kubeconfig.
    pub fn write(&self, path: &Path) -> io::Result<()> {
        let file = match fields(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Map::new(),
            file => file?,
        };
        let mut former = None;
        if self.has_credentials_in(&file) {
            former = path.symlink_metadata().ok().filter(is_own);
        }
        write_private(path, self.added_to(file).as_bytes())?;
        match self.mode.or(former.as_ref().map(MetadataExt::mode)) {
            Some(mode) => share(path, mode, former.as_ref()),
            None => Ok(()),
        }
    }

    /// Whether a file has this user, and with credentials if it has any now.
    fn has_credentials_in(&self, file: &Map<String, Value>) -> bool {
        let is_anonymous = matches!(self.user, KubeconfigUser::Nobody);
        let mut users = file.get("users").and_then(Value::as_array).into_iter().flatten();
        users.any(|user| user["name"] == self.name && (is_anonymous || user["user"] != json!({})))
    }
}

/// Whether a file belongs to this user. In a shared directory such as `/tmp`, anybody
/// else could have planted it to be given the credentials.
fn is_own(file: &Metadata) -> bool {
    file.is_file() && file.uid() == rustix::process::geteuid().as_raw()
}

/// Gives a private file a mode, and the group of the one that it has replaced.
fn share(path: &Path, mode: u32, former: Option<&Metadata>) -> io::Result<()> {
    // The directory may be that of another user, who could put a link there.
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let file = File::from(rustix::fs::open(path, flags, Mode::empty())?);
    if let Some(former) = former
        && let Err(error) = fchown(&file, None, Some(former.gid()))
    {
        // With its mode, the file would be open to another group.
        tracing::warn!(%error, "cannot keep the group of {}, so it is private", path.display());
        return Ok(());
    }
    file.set_permissions(Permissions::from_mode(mode & 0o777))?;
    sync_file(&file)
}

/// The fields of a kubeconfig, which `kubectl config` writes as YAML.
fn fields(path: &Path) -> io::Result<Map<String, Value>> {
    let text = manifest::text("this file", std::fs::read(path)?).map_err(io::Error::other)?;
    let is_config = |fields: &Map<String, Value>| {
        fields.get("kind").is_none_or(|kind| kind.as_str() == Some("Config"))
    };
    match manifest::value(&text) {
        Ok(Value::Null) => Ok(Map::new()),
        Ok(Value::Object(fields)) if is_config(&fields) => Ok(fields),
        Ok(_) => Err(io::Error::other("this file is not a kubeconfig")),
        Err(reason) => Err(io::Error::other(format!("this file is not a kubeconfig: {reason}"))),
    }
}

/// The server's part in the name of an entry for one server of a cluster.
fn server_name<'e>(cluster: &str, entry: &'e str) -> Option<&'e str> {
    entry.strip_prefix(cluster)?.strip_prefix('@')
}

/// The named cluster, user or context.
fn entry<'c>(config: &'c Value, what: &str, name: &Value) -> Option<&'c Value> {
    let entries = config.get(format!("{what}s"))?.as_array()?;
    entries.iter().find(|entry| entry["name"] == *name)?.get(what)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mode_is_kept_only_if_it_was_chosen_for_the_credentials() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("kubeconfig");
        let mode_after = |config: Kubeconfig| {
            config.write(&path).unwrap();
            path.metadata().unwrap().mode() & 0o777
        };
        let plain = Kubeconfig::new("shop", "https://a");
        let admin = plain.clone().user(KubeconfigUser::Token("t".to_owned()));
        assert_eq!(mode_after(plain.mode(0o644)), 0o644);
        assert_eq!(mode_after(admin.clone()), 0o600);
        assert_eq!(mode_after(admin.clone().mode(0o640)), 0o640);
        assert_eq!(mode_after(admin), 0o640);
    }

    #[test]
    fn a_file_is_read_as_it_was_written() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("kubeconfig");
        let pair = KeyPair { certificate: "C".to_owned(), key: "K".to_owned() };
        let users = [
            KubeconfigUser::Nobody,
            KubeconfigUser::Token("t".to_owned()),
            KubeconfigUser::Certificate(pair),
        ];
        for user in users {
            let written = Kubeconfig::new("quorate", "https://127.0.0.1:6443").authority("A");
            let written = written.user(user);
            written.write(&path).unwrap();
            assert_eq!(Kubeconfig::read(&path).unwrap().text(), written.text());
        }
        std::fs::write(&path, "apiVersion: v1\nkind: Config\n").unwrap();
        assert!(Kubeconfig::read(&path).is_err());
    }

    /// As `kubectl config` writes it.
    const SHOP: &str = "\
apiVersion: v1
clusters:
- cluster:
    server: https://shop.example
  name: shop
contexts:
- context:
    cluster: shop
    user: ada
  name: shop
current-context: shop
kind: Config
preferences: {}
users:
- name: ada
  user:
    token: secret
";

    #[test]
    fn certificates_and_keys_can_be_in_other_files() {
        let dir = tempfile::tempdir().unwrap();
        let text = SHOP
            .replace("    server:", "    certificate-authority: ca.crt\n    server:")
            .replace("token: secret", "client-certificate: ada.crt\n    client-key: ada.key");
        let files = [("config", &*text), ("ca.crt", "A"), ("ada.crt", "C"), ("ada.key", "K")];
        for (name, content) in files {
            std::fs::write(dir.path().join(name), content).unwrap();
        }
        let user =
            KubeconfigUser::Certificate(KeyPair { certificate: "C".into(), key: "K".into() });
        let same = Kubeconfig::new("shop", "https://shop.example").authority("A").user(user);
        assert_eq!(Kubeconfig::read(&dir.path().join("config")).unwrap().text(), same.text());
    }

    #[test]
    fn other_clusters_and_users_stay_in_a_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("config");
        std::fs::write(&path, SHOP).unwrap();
        let shop = Kubeconfig::read(&path).unwrap();
        let token = KubeconfigUser::Token("secret".to_owned());
        let same = Kubeconfig::new("shop", "https://shop.example").user(token);
        assert_eq!(shop.text(), same.text());
        for server in ["https://127.0.0.1:1", "https://127.0.0.1:2"] {
            let own = Kubeconfig::new("quorate", server);
            own.write(&path).unwrap();
            assert_eq!(Kubeconfig::read(&path).unwrap().text(), own.text());
        }
        let text = std::fs::read_to_string(&path).unwrap();
        assert_eq!(text.matches("127.0.0.1").count(), 1, "{text}");
        let back = text.replace(r#""current-context": "quorate""#, r#""current-context": "shop""#);
        std::fs::write(&path, back).unwrap();
        assert_eq!(Kubeconfig::read(&path).unwrap().text(), shop.text());
    }

    #[test]
    fn a_file_that_is_no_kubeconfig_is_not_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("notes");
        for other in ["kind: Pod\n", "notes\n", "clusters: [\n"] {
            std::fs::write(&path, other).unwrap();
            let written = Kubeconfig::new("quorate", "https://127.0.0.1").write(&path);
            assert!(written.is_err(), "{other}");
            assert_eq!(std::fs::read_to_string(&path).unwrap(), other);
        }
    }
}
