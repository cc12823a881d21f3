#!/usr/bin/env bash
# Checks the chart, the alerts and the unit with their own tools. Needs helm, promtool, systemd-analyze,
# PyYAML, and root for the namespaces of the pods.
set -euo pipefail
program=$(realpath "${1:?name the onefold program}")
cd "$(dirname "$0")/../.."

promtool check rules packaging/monitoring/alerts.yml
promtool test rules packaging/monitoring/alerts.test.yml
systemd-analyze security --offline=true --threshold=35 packaging/onefold.service | tail -n 1

chart=packaging/helm/onefold
helm lint --strict "$chart"
helm lint --strict "$chart" --set tls.enabled=false,replicas=1,onePerMachine=true,atRestSecret=key
unshare --net --mount python3 -B tests/packaging/chart.py "$program" "$chart"
