# shellcheck shell=bash
# Run by crates/cli/tests/cluster/mount.rs, as the administrator of an encrypted cluster.
allow() {
  echo '{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"s3:ListBucket","Resource":"arn:aws:s3:::shop"},
    {"Effect":"Allow","Action":"s3:*Object","Resource":"arn:aws:s3:::shop/'"$1"'"}]}' >policy
  onefold user policy bob policy
}
holds() { [ "$(onefold fs cat "/shop/$1")" = "$2" ]; }
onefold fs mkdir /shop
onefold user add bob | onefold --login bob login
allow '*'
mkdir as-bob as-admin
trap 'umount -l as-bob as-admin' EXIT
onefold --login bob fs mount --background /shop as-bob
onefold fs mount --background /shop as-admin
mkdir as-bob/bob as-bob/office
for file in prices script; do
  echo 0 >as-bob/office/$file
  ln as-bob/office/$file as-bob/bob/$file
  echo 1 >as-bob/bob/$file
  holds office/$file 1
done
ln as-bob/office/prices as-bob/office/list

allow 'bob/*'
# The mount sees Bob's name before the file is opened, and again before it is written.
stat as-admin/office/prices as-admin/bob/prices
exec 3>>as-admin/office/prices
stat as-admin/bob/prices
echo 2 >&3
exec 3>&-
holds office/prices $'1\n2'
holds office/list $'1\n2'
holds bob/prices 1

echo 3 >as-bob/bob/script
chmod 777 as-bob/bob/script
holds bob/script 3
holds office/script 1
[ "$(stat -c %a as-admin/office/script)" != 777 ]
