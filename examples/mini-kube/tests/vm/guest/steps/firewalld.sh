#!/usr/bin/env bash
# firewalld with its default zone. A reload drops whatever was added at run time.
check_firewall firewalld systemctl start firewalld
check "firewalld reloads" busctl --timeout 60 call org.fedoraproject.FirewallD1 /org/fedoraproject/FirewallD1 \
  org.fedoraproject.FirewallD1 reload
check_network client
systemctl stop firewalld
# It does not always remove its rules when it stops.
nft delete table inet firewalld 2>/dev/null || true
