#!/usr/bin/env bash
# An ordinary user runs a container with a limit, as the manual describes.
echo nobody:200000:65536 | tee /etc/subuid >/etc/subgid
check "an image is packed" pack_busybox
check "a user's systemd starts" start_user_manager
rootless=(--user --quiet --setenv QUORATE_MEMORY_DIR=/run/user/65534 unshare --map-auto --map-root-user --mount --ipc mini-kube)
as_user systemd-run --unit shop "${rootless[@]}" dev --port 8001 --data-dir /tmp/data --image-archives /vm-test/archives

sleeper() { pgrep --uid nobody --full '^/busybox sleep 2d'; }
has_limit() { grep -x 33554432 "/sys/fs/cgroup$(cut -d : -f 3 "/proc/$(sleeper)/cgroup")/memory.max"; }
runs() { ask user@65534 pods/own | jq --exit-status --compact-output '.status.containerStatuses[0] | .state, .ready'; }
check "a pod is created" soon ask user@65534 pods -H 'Content-Type: application/yaml' -d "$(container own oci 'sleep, 2d')"
patience=60 check "it runs" soon runs
check "it has its limit" has_limit
check "the node stops" as_user systemctl --user stop shop
check "its pod has kept running" sleeper
check "it is uninstalled" as_user systemd-run --unit remove --service-type oneshot "${rootless[@]}" \
  uninstall --delete-data --data-dir /tmp/data
check "its pod is gone" not sleeper
check "the user's systemd stops" systemctl stop user@65534
