#!/usr/bin/env bash
# Rules of iptables-nft.
check_firewall iptables-nft restrict iptables-nft
unrestrict iptables-nft
