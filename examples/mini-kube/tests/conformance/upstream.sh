#!/usr/bin/env bash
# Makes stand-ins for the images of Kubernetes' conformance suite of 1.36, from its programs and the packages of Debian 12. Needs root.
#
# Usage: upstream.sh CACHE FOLDER      (run.py calls it)
#
# It does nothing if the cache is up to date.
set -euo pipefail
here="$(dirname "$(readlink -f "$0")")"
cache="$(realpath -m "${1:?name the directory of the cache}")"
folder="$(realpath "${2:?name the folder of the programs}")"
version="$({
  cat "$here"/{upstream.sh,roots.sh,harness/upstream.py}
  stat --dereference --format '%n %s %y' "$folder"/{e2e.test,agnhost,kubectl,sample-apiserver}
} | sha256sum)"
if [[ "$(cat "$cache/built" 2>/dev/null)" == "$version" ]]; then exit 0; fi
for program in agnhost sample-apiserver; do
  if ldd "$folder/$program" &>/dev/null; then
    echo "$folder/$program runs in images, and must be linked statically: build it with CGO_ENABLED=0" >&2
    exit 1
  fi
done
echo "preparing: making the images for the conformance suite of $folder in $cache"
mkdir -p "$cache"
cd "$cache"
rm -rf built root names.txt

# shellcheck source-path=SCRIPTDIR source=roots.sh
source "$here/roots.sh"
unpack_roots busybox bash
finish_roots
# The shell of Debian's BusyBox, static or not, hides variables with a hyphen in their names from its commands, so bash
# stands in where there are such. Elsewhere, a test expects BusyBox's messages.
rm "$root/busybox/bin/sh"
install /dev/stdin "$root/busybox/bin/sh" <<'END'
#!/bin/bash
shell=/bin/busybox
while IFS== read -rd '' name _; do [[ $name =~ ^[A-Za-z_][A-Za-z0-9_]*$ ]] || shell=/bin/bash; done </proc/$$/environ
exec -a /bin/sh "$shell" "$@"
END

install "$folder"/{e2e.test,kubectl} bin/
install "$folder/agnhost" "$root/tools/"
install "$folder/sample-apiserver" "$root/sample-apiserver/"
install -D -m 4755 "$folder/agnhost" "$root/nonewprivs/agnhost"
printf '#!/bin/sh\ntrap "exit 0" INT TERM\nsleep 2147483647 &\nwait\n' | install /dev/stdin "$root/busybox/pause"

# agnhost serves HTTPS with these, as any user.
openssl req -x509 -newkey rsa:2048 -nodes -days 3650 -subj /CN=localhost -addext subjectAltName=DNS:localhost,IP:127.0.0.1 \
  -keyout "$root/tools/localhost.key" -out "$root/tools/localhost.crt" 2>/dev/null
chmod a+r "$root/tools/localhost.key"
echo '{"image": "nautilus.jpg"}' >"$root/tools/data.json"
# The test of image volumes reads these two files, and nothing runs this image.
mkdir -p "$root/kitten/etc"
echo '{"image": "kitten.jpg"}' >"$root/kitten/data.json"
echo 'NAME="Stand-in for Alpine Linux"' >"$root/kitten/etc/os-release"

echo "$version" >built
