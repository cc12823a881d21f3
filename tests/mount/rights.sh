# shellcheck shell=bash
# Run by crates/cli/tests/cluster/mount.rs, as the administrator of an encrypted cluster.
denied() {
  if "$@" 2>said; then return 1; fi
  grep -q 'Permission denied' said
}
onefold fs mkdir /data
onefold user add ann --role member | onefold --login ann login
mkdir at other
head -c 9000000 /dev/urandom >noise
trap 'umount -l at other' EXIT
fails onefold --login ann fs mount --background /data at

onefold user grant ann read:bucket/data
fails onefold --login ann fs mount --exclusive --background /data at
onefold user grant ann write:bucket/data
onefold --login ann fs mount --exclusive --lease-seconds 4 --background /data at
mkdir at/many
touch at/many/{1..9}
rm -r at/many
onefold user revoke ann write:bucket/data
timeout 120 sh -c 'until onefold fs mkdir /data/free; do sleep 1; done'
umount at
onefold user grant ann write:bucket/data

onefold --login ann fs mount --lease-seconds 4 --background /data at
onefold fs mounts | grep -w ann
cp noise at/f
mkdir at/d
mv at/f at/d
mv at/d at/e
dd if=at/e/f iflag=direct bs=1M | cmp - noise

exec 3<>at/e/f
onefold user revoke ann write:bucket/data
denied dd if=/dev/zero count=1 conv=fsync >&3
exec 3>&-
denied touch at/new
denied chmod 777 at/e/f
denied ln at/e/f at/g
denied mv at/e at/d
denied rm at/e/f
flock at/e/f cmp at/e/f noise

onefold fs mount --background /data other
cp noise other/unlocked
exec 3<at/e/f 4<at/unlocked
flock 3
# Waits for the end of the delegation, so that only a renewal can meet the missing right.
fails flock --nonblock other/e/f true
onefold user revoke ann read:bucket/data
denied cat at/e/f
denied ls at
timeout 120 sh -c 'until onefold doctor | grep -q "/at has died"; do sleep 1; done'
flock --wait 120 other/e/f true
# The kernel would serve the pages that it cached under the lock.
if dd iflag=direct of=/dev/null count=1 <&3 2>said; then exit 1; fi
grep -q 'Input/output error' said
cmp - noise <&4
exec 3<&- 4<&-

onefold user remove ann
denied cat at/e/f
