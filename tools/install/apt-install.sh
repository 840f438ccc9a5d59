#!/usr/bin/env bash
# The one place that runs apt-get. It does so only in CI or with ROBUST_INSTALL=1; otherwise it prints the command and fails.
#   tools/install/apt-install.sh "what for" PACKAGE...                 installs them
#   tools/install/apt-install.sh --unpack DIR "what for" PACKAGE...    unpacks them into DIR, for servers that would otherwise start as a service
set -euo pipefail

unpack_to=
if [ "$1" = --unpack ]; then
  unpack_to=$(realpath -m "$2")
  shift 2
  [ ! -d "$unpack_to" ] || exit 0
fi
what_for=$1
shift

if ! command -v apt-get >/dev/null; then
  echo "This needs $what_for, and there is no apt-get here. Debian's packages are: $*" >&2
  exit 1
fi
if [ "${CI:-false}" = false ] && [ "${ROBUST_INSTALL:-}" != 1 ]; then
  command="sudo apt-get install $*"
  [ -z "$unpack_to" ] || command="apt-get download $* && mkdir -p '$unpack_to' && for deb in *.deb; do dpkg -x \"\$deb\" '$unpack_to'; done"
  printf 'This needs %s. Run the command below, or run again with ROBUST_INSTALL=1 to have it done for you.\n  %s\n' "$what_for" "$command" >&2
  exit 1
fi

# suites run side by side, and a second apt-get fails instead of waiting
exec 9<"$(command -v apt-get)"
flock 9
as_root=(env)
[ "$(id -u)" -eq 0 ] || as_root=(sudo)
"${as_root[@]}" apt-get update -qq 9<&-

if [ -z "$unpack_to" ]; then
  echo "installing $*"
  "${as_root[@]}" DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "$@" >/dev/null 9<&-
elif [ ! -d "$unpack_to" ]; then
  echo "unpacking $*"
  mkdir -p "$(dirname "$unpack_to")"
  # renamed when complete, so that an interrupted run leaves nothing partial
  work=$(mktemp -d "$unpack_to-XXXXXX")
  trap 'rm -rf "$work"' EXIT
  (cd "$work" && apt-get download -qq -o APT::Sandbox::User=root "$@")
  for deb in "$work"/*.deb; do dpkg -x "$deb" "$work/files"; done
  mv "$work/files" "$unpack_to"
fi
