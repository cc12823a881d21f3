#!/usr/bin/env bash
# What debian.sh runs under its systemd.
set -euo pipefail
trap 'echo "failed: $BASH_COMMAND"; journalctl -u onefold -n 40 --no-pager' ERR

ready() {
  for _ in {1..120}; do
    onefold status >/dev/null 2>&1 && return
    sleep 1
  done
  return 1
}
process() { systemctl show --property MainPID --value onefold; }

dpkg -i /onefold.deb
ls /usr/share/man/man1/onefold-start.1.gz /usr/share/bash-completion/completions/onefold
# Without the helper, mount(8) would pass any option.
mount --fake -t onefold -o defaults,uid=1000 /bucket /mnt
[[ "$(mount --fake -t onefold -o strictatime /bucket /mnt 2>&1)" = *"a mount of Onefold cannot be"* ]]
systemd-analyze verify --man=no onefold.service
[ "$(process)" = 0 ]

systemctl enable --now onefold
export ONEFOLD_LOGIN=/var/lib/onefold/tls/admin.pem
ready
onefold doctor --fail-on failure

echo "== a job in a strict sandbox, and a service"
onefold fs mkdir /texts
echo word | onefold fs put - /texts/in
onefold mr run --strict --input /texts/in --output /texts/out --reducer cat \
  --mapper 'cat; [ -e /var/lib/onefold/tls ] || echo hidden; [ "$(cat /proc/1/comm)" = systemd ] || echo apart'
[ "$(onefold fs cat '/texts/out/part-*' | sort | xargs)" = "apart hidden word" ]
onefold service deploy --name counter --port 8100 /counter.wat

echo "== a killed node is started again"
killed=$(process)
kill -KILL "$killed"
sleep 1
ready
[ "$(process)" != "$killed" ]

echo "== an upgrade keeps the configuration, and leaves the restart to the operator"
before=$(process)
echo 'zone = "north"' >>/etc/onefold/onefold.toml
dpkg -i /onefold.deb
[ "$(process)" = "$before" ]
systemctl restart onefold
ready
onefold node list | grep north

echo "== a purge stops the node in order, and keeps its data"
dpkg --purge onefold
[ "$(process)" = 0 ]
journalctl -u onefold --no-pager | tail -n 3 | grep 'Deactivated successfully'
ls /var/lib/onefold/onefold.json
echo passed
