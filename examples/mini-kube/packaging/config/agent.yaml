# The options of mini-kube-agent.service: those of `mini-kube agent --help`, without their dashes.
# After a change: systemctl restart mini-kube-agent

# A server, and the output of `mini-kube token create` there.
#server: https://a.internal:6443
#token: TOKEN

# The name of this node, and the address at which the other machines reach it.
#name: n1
#address: 192.0.2.11

#docker: /var/run/docker.sock
#data-dir: /var/lib/mini-kube/agent
