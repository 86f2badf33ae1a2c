#!/usr/bin/env bash
# systemd-resolved replaces its files when a search domain changes.
check "systemd-resolved gets a search domain" resolvectl domain uplink corp.example
check "it rewrites the machine's file" soon grep -q corp.example /etc/resolv.conf
check_network client
resolvectl domain uplink ''
