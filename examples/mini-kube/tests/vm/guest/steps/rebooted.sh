#!/usr/bin/env bash
# Follows the step `reboot` by itself.
check "the ordinary pod has stopped before the critical one" diff <(grep stops /srv/order) <(printf '%s stops\n' ordinary critical)
patience=150 check "the server starts with the machine" soon systemctl is-active mini-kube-server
for name in ordinary critical; do check "the $name pod starts again" soon grep -q "$name starts" /srv/order; done
check_network client
