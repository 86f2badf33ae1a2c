#!/usr/bin/env bash
# The other service, as the node `far` beyond the uplink. It is then uninstalled beside the running server.
add_far
check "a pod starts on its node" idle remote '' 'nodeName: far'
check "it reaches a Service of the other node" soon fetch remote http://web/uplink
check "it does so through WireGuard" grep '^[1-9]' /sys/class/net/qwg-*/statistics/rx_bytes
check "whose MTU leaves room for its headers" grep -x 1420 /sys/class/net/qwg-*/mtu

remove_far
check "its pod is gone" not pid_of remote
check "its interfaces are gone" test "$(ip -netns outside -brief link | wc -l)" = 2
check "its rules are gone" test -z "$(nsenter --net=/run/netns/outside nft list ruleset | grep quorate)"
check "its data is gone" test ! -e /var/lib/mini-kube/agent
check "the server's pods still work" soon fetch client http://web/uplink
