#!/usr/bin/env bash
# Both OCI runtimes work with cgroup v2, in a scope of systemd.
check "the node runs containers without being asked to" shows nodes/vm runtime-oci
check "an image is packed" pack_busybox
printf 'image-archives: /vm-test/archives\noci-runtime: second=/usr/sbin/runc\n' >>/etc/mini-kube/server.yaml
check "the server restarts with it" systemctl restart mini-kube-server

# It sees its own limit, and cannot read the machine's disk through a device file of its own.
confined='grep -x 33554432 /sys/fs/cgroup/memory.max && rm -f /dev/d && mknod /dev/d b 259 0 && ! head -c 1 /dev/d'
probe="readinessProbe: {exec: {command: [/busybox, sh, -c, '$confined']}, timeoutSeconds: 60}"
for class in oci second; do
  check "$class: a pod is created" soon create pods "$(container "of-$class" "$class" 'sleep, 1d' "$probe")"
  check "$class: it is confined" soon is "of-$class" '.status.containerStatuses[0].ready'
  check "$class: a greedy pod is created" create pods "$(container "hog-$class" "$class" 'tail, /dev/zero')"
  check "$class: it ends as OOMKilled" soon shows "namespaces/default/pods/hog-$class" OOMKilled
  delete "hog-$class"
done

before="$(pgrep --full '^/busybox sleep')"
check "the server restarts" systemctl restart mini-kube-server
check "the containers have kept running" test "$(pgrep --full '^/busybox sleep')" = "${before:-none}"
