#!/usr/bin/env bash
# Starts the reboot. The ordinary pod is slow to stop, so the critical one stops first unless the node waits.
# note NAME SECONDS: the script of a pod that notes its start and its end.
note() { echo "trap 'sleep $2; echo $1 stops >>/srv/order; exit' TERM; echo $1 starts >>/srv/order; sleep 1d & wait"; }
mkdir -p /srv && install -m 666 /dev/null /srv/order
check "an ordinary pod is created" pod ordinary "$(note ordinary 3)" '' 'restartPolicy: Always'
check "a critical pod is created" pod critical "$(note critical 0)" '' \
  'restartPolicy: Always, priorityClassName: system-node-critical'
for name in ordinary critical; do check "the $name pod starts" soon grep -q "$name" /srv/order; done
: >/srv/order
echo rebooted | cat - /vm-test/remaining >/run/remaining && cp /run/remaining /vm-test/
touch /run/rebooting
