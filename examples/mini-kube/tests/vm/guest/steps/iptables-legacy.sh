#!/usr/bin/env bash
# Rules of iptables-legacy.
check_firewall iptables-legacy restrict iptables-legacy
unrestrict iptables-legacy
