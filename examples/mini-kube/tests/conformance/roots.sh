#!/usr/bin/env bash
# What the root directories of the images get from Debian 12. build.sh and upstream.sh source this, with `cache` as their directory.
: "${cache:?}"
root="$cache/root"

# A private apt, which also knows source packages and believes that nothing is installed.
get() {
  apt-get -qq -o Dir::Etc::SourceList=/dev/null -o Dir::Etc::SourceParts="$cache/apt/sources" -o APT::Sandbox::User=root \
    -o Dir::State::Lists="$cache/apt/lists" -o Dir::State::status=/dev/null -o Dir::Cache="$cache/apt" "$@"
}
# unpack NAME PACKAGE...: puts the files of the packages, and of all that they need, into root/NAME.
unpack() {
  local debs="$cache/apt/root/$1"
  mkdir -p "$debs/partial" "root/$1"
  get -o Dir::Cache::Archives="$debs" install --download-only --no-install-recommends "${@:2}"
  for deb in "$debs"/*.deb; do dpkg -x "$deb" "root/$1"; done
  rm -rf "root/$1"/usr/share/{doc,man,locale}
}

# unpack_roots PACKAGE...: fetches the registry and the images' programs. The packages are those of the image `busybox`.
unpack_roots() {
  mkdir -p bin apt/{lists/partial,sources}
  sed 's/^Types: deb$/Types: deb deb-src/' /etc/apt/sources.list.d/debian.sources >apt/sources/debian.sources
  get update
  unpack busybox "$@"
  unpack tools busybox-static bash curl netcat-openbsd bind9-dnsutils iproute2 libc-bin mount util-linux conntrack
  unpack etcd libc6
  (cd apt && get download etcd-server && dpkg -x etcd-server_*.deb "$root/etcd" && rm etcd-server_*.deb)
  (cd apt && get download docker-registry && dpkg -x docker-registry_*.deb "$root/registry" && rm docker-registry_*.deb)
  install "$root"/registry/usr/bin/docker-registry bin/
  mkdir -p "$root"/{sample-apiserver,etcd/usr/local/bin,tools/usr/local/bin}
}

# Adds the files and links that no package has.
finish_roots() {
  for dir in "$root"/{busybox,tools}; do
    mkdir -p "$dir"/{etc,root,uploads,var/run}
    install -d -m 1777 "$dir/tmp"
    printf 'root:x:0:0::/root:/bin/sh\nnobody:x:65534:65534::/:/bin/false\n' >"$dir/etc/passwd"
    printf 'root:x:0:\nnogroup:x:65534:\n' >"$dir/etc/group"
    for applet in $("$dir/bin/busybox" --list); do
      [ -e "$dir/bin/$applet" ] || [ -e "$dir/usr/bin/$applet" ] || ln -s busybox "$dir/bin/$applet"
    done
  done
  # shellcheck disable=SC2016  # for the script
  printf '#!/bin/sh\neval echo "\$$1"\n' | install /dev/stdin "$root/busybox/bin/printenv"
  mkdir -p "$root/busybox/usr/local/apache2/htdocs"
  echo 'It works!' >"$root/busybox/usr/local/apache2/htdocs/index.html"
  ln -sf bash "$root/tools/bin/sh"
  # Debian's static wget crashes if it is given a timeout.
  # shellcheck disable=SC2016  # for the script
  printf '#!/bin/sh\n[ "$2" != -T ] || exec timeout "$3" busybox wget "$1" "${@:4}"\nexec busybox wget "$@"\n' |
    install /dev/stdin "$root/tools/usr/local/bin/wget"
  ln -sf nc.openbsd "$root/tools/bin/nc"
  ln -s agnhost "$root/tools/agnhost-2"
  ln -s /usr/bin/etcd "$root/etcd/usr/local/bin/etcd"
}
