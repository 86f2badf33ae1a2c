#!/usr/bin/env bash
# Builds Kubernetes' end-to-end suite (1.20), and stand-ins for its images, from the packages of Debian 12. Needs root.
#
# Usage: build.sh CACHE [--sample-apiserver]      (run.py calls it)
#
# The sample API server takes long to compile, and only the Aggregator's test runs it. Without the flag, its image is empty.
# It does nothing if the cache is up to date. If it is interrupted, the next run reuses what Go has compiled.
set -euo pipefail
here="$(dirname "$(readlink -f "$0")")"
cache="$(realpath -m "${1:?name the directory of the cache}")"
version="$(cat "$here"/{build.sh,roots.sh,prune.py} | sha256sum)"
sample="${2:+$cache/root/sample-apiserver/sample-apiserver}"
if [[ "$(cat "$cache/built" 2>/dev/null)" == "$version" && (-z "$sample" || -x "$sample") ]]; then exit 0; fi
echo "preparing: fetching and building Kubernetes' conformance suite in $cache"
mkdir -p "$cache"
cd "$cache"
rm -rf built root go

apt-get update -qq
apt-get -o DPkg::Lock::Timeout=900 install -qq --no-install-recommends \
  golang-go golang-github-modern-go-reflect2-dev gcc libc6-dev openssl iproute2 nftables >/dev/null

# shellcheck source-path=SCRIPTDIR source=roots.sh
source "$here/roots.sh"
unpack_roots busybox-static
get source --download-only kubernetes

mkdir -p go/src/k8s.io/kubernetes
cd go/src/k8s.io/kubernetes
tar xzf "$cache"/kubernetes_*.orig.tar.gz --strip-components=1
# The vendored reflect2 crashes since Go 1.18.
rm vendor/github.com/modern-go/reflect2/*.{go,s}
cp /usr/share/gocode/src/github.com/modern-go/reflect2/*.{go,s} vendor/github.com/modern-go/reflect2/
# Every image comes from a registry on the loopback address. See also harness/images.py.
registry=127.0.0.1:5000
sed -i -E "s#(Registry|Gluster):( +)\"[^\"]+\",#\1:\2\"$registry\",#" test/utils/image/manifest.go
sed -i -E "s#\"(foo:non-existent|webserver:404)\"#\"$registry/\1\"#; s#[a-z.]+/google_samples#$registry#" test/e2e/apps/*.go
# Since Kubernetes 1.24 service accounts get no Secret, so the framework must not wait for one.
sed -i 's/return len(t.Secrets) > 0, nil/return t != nil, nil/' test/e2e/framework/util.go
sed -i '/ExpectNotEqual(len(sa.Secrets)/c _ = sa
  /sa.Secrets\[0\]/d' test/e2e/auth/node_auth?.go
# A watch from "0" begins with the objects that the test has written by then, in no order of versions. Later suites, too,
# begin at a version from before these writes.
sed -i 's/resourceVersion := "0"/resourceVersion := f.Namespace.ResourceVersion/' test/e2e/apimachinery/watch.go
# The tests of networking first check that there is an Internet.
sed -i '/^\tginkgo.BeforeEach(/,/^\t})/d' test/e2e/network/networking.go
# CronJobs, disruption budgets and EndpointSlices have become v1 with the same fields, and their beta APIs are gone.
sed -i 's/Version: "v1beta1"/Version: "v1"/' {vendor/k8s.io/api,pkg/apis}/{batch,policy,discovery}/v1beta1/register.go
sed -i 's#batch/v1beta1#batch/v1#' test/cmd/*.sh test/e2e/testing-manifests/kubectl/*
sed -i 's/"batch", "v1beta1"/"batch", "v1"/; s/"extensions", "v1beta1"/"networking.k8s.io", "v1"/' \
  vendor/k8s.io/kubectl/pkg/cmd/apply/prune.go
# So have definitions and signing requests, which now need a schema and a signer.
open='"served": true, "storage": true, "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}}'
sed -i -E "s#(apiextensions.k8s.io/v1)beta1#\1#; s#^( +)\"?version\"?: \"?(v1[a-z0-9]*)\"?(,?)\$#\1\"versions\": [{\"name\": \"\2\", $open}]\3#" \
  test/cmd/{apply,crd}.sh hack/testdata/multi-resource-4.yaml
sed -i 's#/v1beta1#/v1#; /^spec:/a\  signerName: example.com/tests\n  usages: [client auth]' hack/testdata/csr.yml
# Tokens may be signed with either algorithm, as later versions of agnhost know.
sed -i 's/{ClientID: audience}/{ClientID: audience, SupportedSigningAlgs: []string{oidc.RS256, oidc.ES256}}/' \
  test/images/agnhost/openidmetadata/*.go
# No clouds, and manifests are read from --repo-root.
sed -i -E '/_ ".*(providers\/|plugin\/pkg\/client|e2e\/(autoscaling|cloud|lifecycle|storage\/external|ui|windows))/d
  /e2e\/generated"/d; /BindataFileSource\{/,/\}\)/d' test/e2e/e2e{,_test}.go
rm test/e2e/{examples,gke_*}.go test/e2e/instrumentation/imports.go
# These need clouds, SSH, or the images of storage servers and drivers.
rm test/e2e/{network/ingress_scale,node/recreate_node,scheduling/{nvidia-gpus,ubernetes_lite*}}.go
rm test/e2e/storage/{csi_*,flexvolume*,detach_mounted,pd,regional_pd,persistent_volumes-gce,mounted_volume_resize,*-disruptive}.go
sed -i -E '/^\tdrivers\.Init/{/HostPath|Emptydir|LocalVolumeDirectory\)/!d}' test/e2e/storage/in_tree_volumes.go
sed -i '/storage\/vsphere"/d' test/e2e/storage/*.go
# Tests that run commands on a node write only to its /tmp.
sed -i 's#/var/lib/kubelet/#/tmp/#' test/e2e/node/mount_propagation.go

# The programs mostly wait, so nothing is optimized.
export GO111MODULE=off CGO_ENABLED=0 GOPATH="$cache/go" GOCACHE="$cache/go-cache"
# By default, the compiler spends much of its time on collecting garbage.
export GOGC=800 GOMEMLIMIT=2GiB
quick=(-tags providerless -gcflags='k8s.io/...=-N -l -dwarf=false' -ldflags='-s -w')
mkdir -p "$root/pause"
# These need code that the next step deletes. Debian's own kubectl has the reflect2 that crashes.
stamp=(-X=k8s.io/kubernetes/vendor/k8s.io/{component-base,client-go/pkg}/version.git{Version=v1.20.2,Major=1,Minor=20,TreeState=clean})
go build "${quick[@]}" -ldflags="-s -w ${stamp[*]}" -o "$cache/bin/kubectl" ./cmd/kubectl
[ -z "$sample" ] || go build "${quick[@]}" -o "$sample" ./vendor/k8s.io/sample-apiserver
python3 -B "$here/prune.py"
go test -c -vet=off "${quick[@]}" -o "$cache/bin/e2e.test" ./test/e2e
"$cache/bin/e2e.test" --ginkgo.dryRun --kubeconfig=none --report-dir="$cache" >/dev/null
go build "${quick[@]}" -o "$root/tools/agnhost" ./test/images/agnhost
go build "${quick[@]}" -o "$root/tools/usr/local/bin/nnp" ./test/images/nonewprivs
go build "${quick[@]}" -o "$root/tools/usr/local/bin/reset-server" ./test/images/regression-issue-74839
gcc -Os -static -o "$root/pause/pause" build/pause/linux/pause.c

# The rest of the images' root directories.
finish_roots
chmod +s "$root/tools/usr/local/bin/nnp"
cp test/images/agnhost/porter/localhost.* test/images/nautilus/html/* "$root/tools/"

echo "$version" >"$cache/built"
