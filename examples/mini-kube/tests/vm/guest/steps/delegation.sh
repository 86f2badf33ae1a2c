#!/usr/bin/env bash
# Limits hold in a service of another user, under a user's own systemd, and in a container.
# shellcheck disable=SC2154 # `out` comes from lib.sh
apart=(--quiet --collect --property PrivateNetwork=yes --property PrivateTmp=yes)
dev=(/usr/bin/mini-kube dev --port 8001 --data-dir)
# run UNIT NAME SCRIPT
run() {
  echo "$3" >"$out/$2.sh"
  ask "$1" pods -H 'Content-Type: application/yaml' -d "{apiVersion: v1, kind: Pod, metadata: {name: $2}, spec: {restartPolicy: Never,
    containers: [{name: main, image: 'file:///bin/sh', args: [$out/$2.sh], resources: {limits: {memory: 16Mi}}}]}}"
}
has_limit() { grep -x 16777216 "/sys/fs/cgroup$(cut -d : -f 3 "/proc/$(pid_of "$1")/cgroup")/memory.max"; }
# check_limit UNIT POD WHERE
check_limit() {
  check "$3: a pod is created" soon run "$1" "$2" "trap ': >$out/$2-stopped; exit' TERM; : >$out/$2; sleep 1d & wait"
  check "$3: it starts" soon test -e "$out/$2"
  check "$3: it has its limit" has_limit "$2"
}

advises() { systemd-run --quiet --collect --pipe --uid nobody mini-kube doctor agent --data-dir /tmp/data | grep "$1"; }
check "without delegation, the doctor says what to set" advises 'Delegate=yes'

check "a user's systemd starts" start_user_manager

systemd-run "${apart[@]}" --unit delegated --uid nobody --property Delegate=yes --property KillMode=mixed "${dev[@]}" /tmp/data
# As with an engine, only the container's own processes are in its group, which they see as the root.
mkdir /sys/fs/cgroup/container
systemd-run "${apart[@]}" --unit container unshare --pid --fork --mount-proc sh -ec "
  echo 0 >/sys/fs/cgroup/container/cgroup.procs; umount /sys/fs/cgroup; mount -t tmpfs none /run
  exec unshare --cgroup sh -ec 'mount -t cgroup2 none /sys/fs/cgroup; exec ${dev[*]} /tmp/data'"
as_user systemd-run --user --quiet --unit shop "${dev[@]}" /tmp/data

check_limit delegated in-service "a service with User= and Delegate=yes"
systemctl stop delegated

check_limit container in-container "a container"
kill "$(pgrep --parent "$(main_of container)")"
check "its pods are stopped in order when it stops" soon test -e "$out/in-container-stopped"
check "its groups are empty then" soon find /sys/fs/cgroup/container -depth -type d -delete

check_limit user@65534 of-user "a user's service with default settings"
before="$(pid_of of-user)"
check "it restarts" as_user systemctl --user restart shop
check "it serves again" soon ask user@65534 pods/of-user
check "its pod has kept running" test "$(pid_of of-user)" = "$before"
check "the user's systemd stops" systemctl stop user@65534
check "and the pod with it" test -e "$out/of-user-stopped"
