//! Serving the Kubernetes API over HTTP.

pub(crate) use crate::serve::Serving;

#[cfg(feature = "server")]
impl crate::ClusterBuilder {
    /// Serves the Kubernetes API over HTTP, for `kubectl` and every other client: `get`, `apply`, `logs`, `exec`,
    /// `attach`, `cp`, `port-forward`, `top`. With only an address, it is plain HTTP and reachable only from this
    /// machine; [`ServeOptions`](crate::ServeOptions) configures TLS, users and roles. Needs the feature `server`.
    ///
    /// ```no_run
    /// use quorate::{Cluster, ServeOptions};
    ///
    /// # async fn example() -> Result<(), quorate::Error> {
    /// let cluster = Cluster::builder()
    ///     .data_dir("data")
    ///     .agents(3)
    ///     .serve(ServeOptions::new("0.0.0.0:6443").tls())
    ///     .start()
    ///     .await?;
    /// if let Some(file) = cluster.kubeconfig() {
    ///     println!("export KUBECONFIG={}", file.display());
    /// }
    /// # Ok(()) }
    /// ```
    #[must_use]
    pub fn serve(mut self, options: impl Into<crate::ServeOptions>) -> Self {
        self.serving = Serving::new(options.into());
        self
    }
}
