#!/usr/bin/env bash
# Removes the package while pods run, then the data, then the configuration.
leftovers() {
  find /etc /run /tmp /var /usr/bin /usr/lib/systemd /usr/share/{bash-completion,doc,fish,zsh} \
    \( -iname '*quorate*' -o -name '*mini-kube*' \) 2>/dev/null | grep .
}
check "the cluster has left traces" not has_no_traces
ln /usr/bin/mini-kube /root/program
check "dpkg removes the package" dpkg --remove mini-kube
check "no process, link, route, rule, group or mount is left" soon has_no_traces
check "the data stays" test -e /var/lib/mini-kube/server/member/identity
check "--delete-data deletes it" /root/program uninstall --delete-data
check "dpkg purges the package" dpkg --purge mini-kube
check "no file is left" not leftovers
