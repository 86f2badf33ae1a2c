#!/usr/bin/env bash
# The other service, as the node `far` beyond the uplink. It is then uninstalled beside the running server.
if grep -q ENABLED=yes /etc/ufw/ufw.conf; then
  check "ufw admits other nodes" ufw allow 6443:6445,10250/tcp
  check "ufw admits WireGuard" ufw allow 51820/udp
fi
mkdir -p /run/systemd/system/mini-kube-agent.service.d
printf '[Service]\nNetworkNamespacePath=/run/netns/outside\n' >/run/systemd/system/mini-kube-agent.service.d/far.conf
systemctl daemon-reload
cat >>/etc/mini-kube/agent.yaml <<END
server: https://192.0.2.1:6443
token: $(mini-kube token create --data-dir /var/lib/mini-kube/server)
name: far
address: 192.0.2.2
network-backend: auto
END
check "the agent starts" timeout 60 systemctl start mini-kube-agent
check "a pod starts on its node" idle remote '' 'nodeName: far'
check "it reaches a Service of the other node" soon fetch remote http://web/uplink
check "it does so through WireGuard" grep '^[1-9]' /sys/class/net/qwg-*/statistics/rx_bytes
check "whose MTU leaves room for its headers" grep -x 1420 /sys/class/net/qwg-*/mtu

systemctl stop mini-kube-agent
check "the agent is uninstalled" nsenter --net=/run/netns/outside \
  mini-kube uninstall --data-dir /var/lib/mini-kube/agent --delete-data
check "its pod is gone" not pid_of remote
check "its interfaces are gone" test "$(ip -netns outside -brief link | wc -l)" = 2
check "its rules are gone" test -z "$(nsenter --net=/run/netns/outside nft list ruleset | grep quorate)"
check "its data is gone" test ! -e /var/lib/mini-kube/agent
rm -r /run/systemd/system/mini-kube-agent.service.d
api nodes/far --request DELETE >/dev/null
check "the server's pods still work" soon fetch client http://web/uplink
