#!/usr/bin/env bash
# ufw with its defaults. It stays on for the steps that follow, and starts again after the reboot.
check_firewall ufw ufw --force enable
