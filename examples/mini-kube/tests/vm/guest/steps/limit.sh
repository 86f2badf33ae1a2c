#!/usr/bin/env bash
# A pod beyond its memory limit is killed, and nothing else.
before="$(main_pid)"
check "a pod with a limit is created" pod hog 'exec tail /dev/zero' 'resources: {limits: {memory: 16Mi}}'
check "it ends as OOMKilled" soon shows namespaces/default/pods/hog OOMKilled
check "the server has not restarted" test "$(main_pid)" = "$before"
delete hog
