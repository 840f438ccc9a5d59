#!/usr/bin/env bash
# Brings librdkafka's own test runner, built from the sources that its package for Node carries. Does nothing when it is there: it lies outside of the checkout, in
# ${ROBUST_CACHE:-~/.cache/robustmq}/librdkafka, by version. Two to three minutes the first time, on two cores.
set -euo pipefail

package=@confluentinc/kafka-javascript@1.10.1
digest=29578f5019f6d44a8254ff667f1cc4b8cdd26091c7105ed7fa2882d9ee374108034b211a92c2279821a8a13df0e6af9c340764482acaef58f42027eaa12a992f
cache=${ROBUST_CACHE:-$HOME/.cache/robustmq}/librdkafka
home=$cache/${package##*@}
[ -d "$home/java" ] && exit 0

packages=()
command -v gcc >/dev/null && command -v g++ >/dev/null && command -v make >/dev/null || packages+=(build-essential)
for library in libssl-dev zlib1g-dev libzstd-dev rapidjson-dev; do
  dpkg-query -W -f '${Status}' "$library" 2>/dev/null | grep -q 'ok installed' || packages+=("$library")
done
[ ${#packages[@]} -eq 0 ] || "$(dirname "$0")/apt-install.sh" "a C compiler and what librdkafka links" "${packages[@]}"

mkdir -p "$cache"
# moved into place when it is whole, so that an end on the way leaves nothing half
work=$(mktemp -d "$cache/.build-XXXXXX")
trap 'rm -rf "$work"' EXIT
cd "$work"
echo "fetching $package"
archive=$(npm pack --silent "$package")
echo "$digest  $archive" | sha512sum --check --quiet
tar xzf "$archive" package/deps/librdkafka
cd package/deps/librdkafka
# of a cache from before the tests' programs in Java were kept
[ -x "$home/test-runner" ] && mv -T tests/java "$home/java" && exit 0

echo "building librdkafka and its tests"
{
  ./configure --disable-lz4-ext --disable-curl --disable-gssapi --disable-debug-symbols &&
    make -j"$(nproc)" libs && make -j"$(nproc)" -C tests build
} >"$work/log" 2>&1 || {
  tail -40 "$work/log" >&2
  exit 1
}
mkdir "$work/built"
cp -rL tests/java tests/test-runner src/statistics_schema.json src/librdkafka.so.1 src-cpp/librdkafka++.so.1 "$work/built"
chmod 755 "$work/built"
mv -T "$work/built" "$home"
