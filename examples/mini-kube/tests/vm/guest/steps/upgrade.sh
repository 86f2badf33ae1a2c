#!/usr/bin/env bash
# A newer package restarts the server, but no pod.
server="$(main_pid)" pods="$(pid_of web) $(pid_of client)"
has_restarted() { [ "$(main_pid)" != "$server" ] && systemctl is-active mini-kube-server; }
check "dpkg installs a newer package" dpkg --install /vm-test/mini-kube_2_amd64.deb
patience=150 check "the server restarts" soon has_restarted
check "it runs the new program" test "$(readlink "/proc/$(main_pid)/exe")" = /usr/bin/mini-kube
check "the configuration stays" grep -q '^name: vm' /etc/mini-kube/server.yaml
check "a new pod starts" idle upgraded
check_network upgraded
check "the old pods have kept running" test "$(pid_of web) $(pid_of client)" = "$pods"
delete upgraded
