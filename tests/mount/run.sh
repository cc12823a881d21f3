#!/usr/bin/env bash
# Runs tests of this folder on another kernel, under qemu: run.sh KERNEL PROGRAM TEST…
# A TEST is a name for unittest, or `torture` for the workload of mounts, with further flags from $TORTURE_FLAGS.
# KERNEL is an unpacked linux-image package of Debian 12. The guest has no network, sees this machine's files
# read-only, and writes to a disk of its own. It is emulated unless $QEMU_ACCEL is kvm.
set -euo pipefail
[ $# -ge 3 ] || { echo "usage: run.sh KERNEL PROGRAM TEST…" >&2; exit 2; }
kernel=$(realpath "$1")
program=$(realpath "$2")
shift 2
accel=${QEMU_ACCEL:-tcg}
here=$(cd "$(dirname "$0")" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# Each comes after those that it needs.
modules=(
  virtio_ring virtio virtio_pci_legacy_dev virtio_pci_modern_dev virtio_pci virtio_blk
  9pnet 9pnet_virtio netfs fscache 9p crc16 crc32c_generic mbcache jbd2 ext4 fuse
)
root=$work/root
mkdir -p "$root"/{bin,host} "$work/disk"
for module in "${modules[@]}"; do
  cp "$(find "$kernel" -name "$module.ko")" "$root"
done
busybox=$(command -v busybox)
cp "$busybox" "$root/bin"
# A static busybox has no libraries.
for library in $(ldd "$busybox" | grep -o '/[^ ]*' || true); do
  cp --dereference --parents "$library" "$root"
done

cp "$program" "$work/disk/onefold"
cat >"$work/disk/tests" <<END
export PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/run/disk TMPDIR=/run/disk ONEFOLD=/run/disk/onefold
export QEMU_ACCEL=$accel TORTURE_FLAGS=$(printf %q "${TORTURE_FLAGS:-}")
cd ${here@Q} && bash guest.sh ${*@Q} && echo "passed on Linux \$(uname -r)"
END
mkfs.ext4 -q -d "$work/disk" "$work/disk.img" 16G >/dev/null

cat >"$root/init" <<END
#!/bin/busybox sh
/bin/busybox --install -s /bin
for module in ${modules[*]}; do insmod /\$module.ko; done
ip link set lo up
mount -t 9p -o ro,trans=virtio,cache=loose,msize=512000 host /host
mount -t proc proc /host/proc
mount -t sysfs sys /host/sys
mount -t devtmpfs dev /host/dev
ln -s /proc/self/fd /host/dev/fd
mount -t tmpfs run /host/run
mkdir /host/run/disk
mount -t ext4 /host/dev/vda /host/run/disk
# Not chroot, under which nothing could have a mount namespace of its own.
exec switch_root /host /bin/bash -c 'bash /run/disk/tests; $busybox poweroff -f'
END
chmod +x "$root/init"
(cd "$root" && find . | "$busybox" cpio -o -H newc) >"$work/initrd"

# Emulated processors spin while they wait for each other, so there is one, and preemption makes the races.
# With random addresses qemu would translate a program anew for each process.
processors=2
[ "$accel" != tcg ] || processors=1
timeout --foreground "${QEMU_SECONDS:-1800}" qemu-system-x86_64 \
  -accel "$accel" -cpu Westmere -smp $processors -m 4096 \
  -nic none -display none -monitor none -serial stdio -no-reboot \
  -virtfs local,path=/,mount_tag=host,security_model=none,readonly=on,multidevs=remap \
  -drive "file=$work/disk.img,format=raw,if=virtio,cache=unsafe" \
  -kernel "$kernel"/boot/vmlinuz-* -initrd "$work/initrd" \
  -append 'console=ttyS0 quiet panic=-1 mitigations=off preempt=full norandmaps init_on_alloc=0 cryptomgr.notests' </dev/null | tee "$work/console"
grep -aq '^passed on Linux' "$work/console"
