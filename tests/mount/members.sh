# shellcheck shell=bash
# Run by crates/cli/tests/cluster/mount.rs, as the administrator of an encrypted cluster.
eve() { onefold --login eve "$@"; }
onefold fs mkdir /lab
onefold user add eve | eve login
echo '{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"s3:ListBucket","Resource":"arn:aws:s3:::lab"},
  {"Effect":"Allow","Action":"s3:*Object","Resource":"arn:aws:s3:::lab/eve/*"}]}' >policy
onefold user policy eve policy
echo salaries | onefold fs put - /lab/office/secret

mkdir tree as-eve
echo apple >tree/words
ln -s words tree/own
ln -s ../office/secret tree/file
ln -s ../office tree/folder
head -c 1000000 /dev/urandom >tree/noise
eve fs put -a tree /lab/eve/

# A link gives no more than the rights do.
eve mr run wordcount /lab/eve/own /lab/eve/counts
eve fs cat '/lab/eve/counts/part-*' | grep apple
for link in file folder; do
  if eve mr run wordcount /lab/eve/$link /lab/eve/out 2>said; then exit 1; fi
  grep 'permission denied' said
done
fails eve fs tail /lab/eve/file
onefold fs tail /lab/eve/file | grep salaries

trap 'umount -l as-eve' EXIT
eve fs mount --background /lab as-eve
cp as-eve/eve/noise as-eve/eve/copy
onefold fs cat /lab/eve/copy | cmp - tree/noise
fails cp as-eve/office/secret as-eve/eve/secret
fails cp as-eve/eve/noise as-eve/office/secret

onefold fs quota /lab/eve --bytes 2M
fails eve fs quota /lab/eve --none
eve fs quota /lab/eve | grep 'of 2'
fails cp as-eve/eve/noise as-eve/eve/third

# A mount renews a login that it takes for five months old.
cp eve former
mkdir later
trap 'umount -l as-eve later' EXIT
# faketime lasts until all that its command has started have ended.
faketime -f +150d onefold --login eve fs mount /lab later >/dev/null 2>&1 &
timeout 60 sh -c 'while cmp -s eve former; do sleep 1; done'
eve fs cat /lab/eve/words | grep apple
