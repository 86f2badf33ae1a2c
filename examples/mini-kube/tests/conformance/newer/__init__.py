"""Our tests of what joined Kubernetes' conformance suite after 1.20. upstream.tsv names them."""
