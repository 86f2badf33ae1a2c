#!/usr/bin/env bash
# Runs one function of Kubernetes' `test/cmd` against the server on port 6443, in the root of its source.
#
# Usage: TOKEN=TOKEN kubectl-test.sh FUNCTION      (`inline` for the checks outside of functions; harness/kubectl.py calls it)
#
# Upstream stops at the first command that fails. This goes on, and prints `failed at FILE:LINE` for each, so that an
# assertion about a removed API does not hide those after it.
# shellcheck disable=SC1090,SC1091,SC2034,SC2317,SC2329  # upstream's scripts use these variables and functions
mount --types tmpfs tmpfs /tmp
export HOME=/tmp TERM=dumb
KUBE_TEMP=/tmp KUBE_ROOT="$PWD" ALLOW_SKEW=1 CONTEXT=test SUPPORTED_RESOURCES=("*") SED=sed
KUBE_OUTPUT_HOSTBIN="$(dirname "$(command -v kubectl)")"
chosen="$1"
echo "any certificate" >/tmp/apiserver.crt
for library in util logging test; do source "hack/lib/$library.sh"; done
source test/cmd/legacy-script.sh

kubectl config set-credentials test-admin --token "$TOKEN"
kubectl config set-cluster local --insecure-skip-tls-verify --server https://127.0.0.1:6443
kubectl config set-context test --user test-admin --cluster local
kubectl config use-context test
kubectl create -f - <<<'{"apiVersion": "v1", "kind": "Node", "metadata": {"name": "127.0.0.1"}, "status": {"capacity": {"memory": "1Gi"}}}'
curl() { command curl "${@/admin-token/$TOKEN}"; }

# The innermost line of a test, unless upstream would not stop here either.
report() {
  [ -n "$checks" ] && [ "$BASH_SUBSHELL" = 0 ] || return 0
  local frame
  for ((frame = 1; frame < ${#BASH_SOURCE[@]}; frame++)); do
    if [[ "${BASH_SOURCE[frame]}" == *test/cmd/* ]]; then
      echo "failed at ${BASH_SOURCE[frame]##*/}:${BASH_LINENO[frame - 1]}"
      return 0
    fi
  done
}
builtin set +o errexit -o errtrace
checks=1
trap report ERR
set() {
  case "$*" in
    "-o errexit" | -e*) checks=1 ;;
    "+o errexit" | +e*) checks= ;;
    *) builtin set "$@" ;;
  esac
}
exit() { return "$1"; }
record_command() {
  [ "$chosen" != inline ] || return 0
  kube_flags_with_token=("${kube_flags_with_token[@]/admin-token/$TOKEN}")
  create_and_use_new_namespace
  "$chosen"
  return 0
}
if [ "$chosen" = inline ]; then
  run_recursive_resources_tests() { :; }
else
  WHAT=one
fi
runTests
echo "reached the end"
