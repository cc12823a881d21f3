#!/usr/bin/env bash
# Makes target/debian/onefold_VERSION-1_ARCHITECTURE.deb, and prints that path: packaging/deb.sh [PROGRAM].
# Without a program it builds the release; --no-build takes target/release/onefold as it is.
set -euo pipefail
root=$(realpath "$(dirname "$0")/..")
case ${1:-} in
  '' | --no-build) program=$root/target/release/onefold ;;
  *) program=$(realpath --canonicalize-existing -- "$1") ;;
esac
cd "$root"
[ $# -gt 0 ] || CARGO_TARGET_DIR=$root/target cargo build --release --locked -p onefold-cli

umask 022
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
tree=$work/tree
share=$tree/usr/share
# put MODE PATH: standard input becomes that file of the package.
put() { install -D --mode "$1" /dev/stdin "$tree/$2"; }

put 755 usr/bin/onefold <"$program"
put 755 usr/sbin/mount.onefold <packaging/mount.onefold
put 644 usr/lib/systemd/system/onefold.service <packaging/onefold.service
put 644 usr/lib/sysusers.d/onefold.conf <packaging/onefold.sysusers
put 644 etc/onefold/onefold.toml <packaging/onefold.toml
install -D --mode 644 --target-directory "$share/onefold" packaging/monitoring/{alerts.yml,dashboard.json}
put 644 usr/share/doc/onefold/copyright <LICENSE
python3 packaging/notices.py "$program" | put 644 usr/share/doc/onefold/THIRD-PARTY-NOTICES.txt
"$program" completions bash | put 644 usr/share/bash-completion/completions/onefold
"$program" completions fish | put 644 usr/share/fish/vendor_completions.d/onefold.fish
"$program" completions zsh | put 644 usr/share/zsh/vendor-completions/_onefold
"$program" man "$share/man/man1" >&2
gzip -9n "$share"/man/man1/*.1

install -D --mode 755 --target-directory "$tree/DEBIAN" packaging/debian/*
# The tool insists on a source package's control file. For a static program it prints nothing.
install -D /dev/null "$work/debian/control"
# Debian's libraries come first: a compiler that was installed by hand brings a libgcc of no package.
own_libraries=/lib/$(dpkg-architecture --query DEB_HOST_MULTIARCH)
libraries=$(cd "$work" && dpkg-shlibdeps -O -l"$own_libraries" "$tree/usr/bin/onefold" | sed -n 's/^shlibs:Depends=\(.*\)/\1, /p')
version=$("$program" --version | cut -d ' ' -f 2)-1
architecture=$(dpkg --print-architecture)
size_kib=$(du --summarize --apparent-size --block-size 1K "$tree" | cut -f 1)
(cd "$tree" && find usr -type f -exec md5sum {} +) | put 644 DEBIAN/md5sums
put 644 DEBIAN/conffiles <<</etc/onefold/onefold.toml
put 644 DEBIAN/control <<CONTROL
Package: onefold
Version: $version
Architecture: $architecture
Maintainer: The Onefold authors <onefold@localhost>
Section: database
Priority: optional
Installed-Size: $size_kib
Depends: ${libraries}systemd | systemd-standalone-sysusers | systemd-sysusers
Recommends: ca-certificates
Suggests: fuse3
Description: cluster for keys, files, batch jobs and services
 One program that makes a few machines behave as one: a key-value store with the
 etcd API, files with the S3 API, MapReduce over them, and programs that survive
 their machine.
CONTROL

package=target/debian/onefold_${version}_$architecture.deb
mkdir -p target/debian
dpkg-deb --root-owner-group -Zgzip -z6 --build "$tree" "$package" >&2
echo "$package"
