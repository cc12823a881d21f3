#!/usr/bin/env bash
# Boots systemd in a Debian of its own, without a network, and installs, uses, upgrades and purges the
# package there. Needs root, and a folder made by
#   debootstrap --variant=minbase --include=systemd bookworm FOLDER
set -euo pipefail
package=$(realpath "${1:?name the .deb}")
system=$(realpath "${2:?name the folder with a Debian}")
cd "$(dirname "$0")"

work=$(mktemp -d)
cgroup=$(findmnt -n -t cgroup2 -o TARGET | head -n 1)$(sed -n 's/^0:://p' /proc/self/cgroup)/onefold-test-$$
trap 'find "$cgroup" -depth -type d -exec rmdir {} +; rm -rf "$work"' EXIT
mkdir "$cgroup"

root=$work/root
cp -a "$system" "$root"
cp "$package" "$root/onefold.deb"
cp inside.sh ../../crates/cli/tests/cluster/modules/counter.wat "$root"
cat >"$root/etc/systemd/system/check.service" <<'UNIT'
[Unit]
Wants=systemd-journald.service
After=systemd-journald.service
DefaultDependencies=no
SuccessAction=exit-force
FailureAction=exit-force
[Service]
Type=oneshot
ExecStart=bash /inside.sh
StandardOutput=file:/check.log
UNIT
# The kernel is the machine's: none of the units that set one up shall run.
printf '[Unit]\nDefaultDependencies=no\n' | tee "$root"/etc/systemd/system/{sysinit,basic}.target >/dev/null
rm -rf "$root"/{etc,lib}/systemd/system/{sysinit,basic,sockets,local-fs}.target.wants
ln -s /dev/null "$root/etc/systemd/system/systemd-remount-fs.service"
ln -s /dev/null "$root/etc/systemd/system/systemd-tmpfiles-setup.service"
chmod 1777 "$root"/{tmp,var/tmp}

boot() {
  mount --bind "$1" "$1"
  cd "$1"
  mount -t proc proc proc
  mount -t sysfs -o ro sysfs sys
  mount -t cgroup2 cgroup2 sys/fs/cgroup
  mount --bind dev dev
  pivot_root . mnt
  umount --lazy /mnt
  exec setpriv --bounding-set -sys_module,-sys_time,-sys_boot,-sys_rawio,-sys_resource,-syslog,-audit_control,-audit_read \
    env -i container=other /lib/systemd/systemd --unit=check.service
}
export -f boot
(
  echo "$BASHPID" >"$cgroup/cgroup.procs"
  exec timeout --signal KILL 600 unshare --mount --pid --net --uts --ipc --cgroup --kill-child bash -ec 'boot "$0"' "$root"
) </dev/null || true
cat "$root/check.log"
[ "$(tail -n 1 "$root/check.log")" = passed ]
