#!/usr/bin/env bash
# Installs the package, starts a server, and gives it a Service. All other steps need this.
traces >/vm-test/traces
check "dpkg installs the package" dpkg --install /vm-test/mini-kube_1_amd64.deb
check "no service is started" not systemctl is-active mini-kube-server mini-kube-agent
check "the doctor finds no fault" mini-kube doctor
printf 'name: vm\nadvertise: 192.0.2.1\nnetwork-backend: auto\n' >>/etc/mini-kube/server.yaml
check "the server starts" timeout 180 systemctl enable --now mini-kube-server
check "it writes a kubeconfig" log_in
give_up_if_failed

check "a Service is created" create services \
  '{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {selector: {app: web}, ports: [{port: 80, targetPort: 8080}]}}'
check "its pod is created" soon pod web 'trap exit TERM; busybox httpd -f -p 8080 -h /vm-test & wait' \
  'resources: {limits: {memory: 64Mi}}, volumeMounts: [{name: cache, mountPath: /mnt}]' \
  'restartPolicy: Always, volumes: [{name: cache, emptyDir: {medium: Memory}}]'
check "a pod starts" idle client '' 'restartPolicy: Always'
give_up_if_failed
check_network client
check "the node has checked its network" soon has_condition vm NetworkUnavailable False
