#!/usr/bin/env bash
# Pods run in a delegated scope, apart from the service, and keep their own files for names.
# shellcheck disable=SC2154 # `out` comes from lib.sh
server="$(main_pid)"
is_in_scope() { grep -E "^0::/quorate-[0-9a-f]{16}\.scope/$2" "/proc/$(pid_of "$1")/cgroup"; }
check "a pod with a limit is in a group of the node's scope" is_in_scope web quorate/
check "a pod without one is in that scope, too" is_in_scope client shims
check "nothing is created at the root of the cgroups" not test -e /sys/fs/cgroup/quorate

sed -i 's/localhost/localhost changed/' /etc/hosts
check "a pod keeps its hosts file when the machine's is replaced" soon inside client grep client /etc/hosts
sed -i 's/ changed//' /etc/hosts

# As when the machine runs out of memory: the kernel kills a pod that has no limit.
check "a pod without a limit starts" idle unlimited
scope="$(sed -E 's|^0::/([^/]*).*|\1|' "/proc/$(pid_of unlimited)/cgroup")"
echo f >/proc/sysrq-trigger
has_kill() { grep '^oom_kill [1-9]' "/sys/fs/cgroup/$scope/shims/memory.events"; }
check "the kernel kills a process of such a pod" soon has_kill
check "the scope goes on" systemctl is-active "$scope"
delete unlimited

web="$(pid_of web)"
# A shim that ignored SIGTERM would take the scope's whole timeout, and fail it.
check "stopping the scope ends all pods" timeout 25 systemctl stop "$scope"
check "no process of them is left" not test -e "/proc/$web"
check "the node creates its scope again" soon is_in_scope web quorate/
check "with limits" grep -x 67108864 "/sys/fs/cgroup$(cut -d : -f 3 "/proc/$(pid_of web)/cgroup")/memory.max"
check "pods reach each other again" soon fetch client http://web/uplink
check "the server has not restarted" test "$(main_pid)" = "$server"
