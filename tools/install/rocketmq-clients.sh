#!/usr/bin/env bash
# Brings the RocketMQ clients of test/clients/rocketmq-clients by the package managers of their languages, and builds the programs, into .cache/rocketmq-clients. With
# ROCKETMQ=apache that broker, too. Does what is new alone.
set -euo pipefail

cd "$(dirname "$0")/../.."
programs=$PWD/test/clients/rocketmq-clients
built=$PWD/.cache/rocketmq-clients
mkdir -p "$built"
[ "${ROCKETMQ:-}" != apache ] || tools/install/rocketmq-apache.sh

packages=()
command -v javac >/dev/null || packages+=(default-jdk-headless)
command -v mvn >/dev/null || packages+=(maven)
command -v go >/dev/null || packages+=(golang-go)
[ ${#packages[@]} -eq 0 ] || tools/install/apt-install.sh "programs in Java and Go" "${packages[@]}" ca-certificates

for java in java4 java5; do
  if ! cmp -s "$programs/$java/pom.xml" "$built/$java/pom.xml"; then
    echo "fetching RocketMQ's client for $java"
    rm -rf "${built:?}/$java"
    mvn -q -B -Dstyle.color=never -f "$programs/$java/pom.xml" dependency:copy-dependencies -DincludeScope=runtime "-DoutputDirectory=$built/$java/lib"
    cp "$programs/$java/pom.xml" "$built/$java/"
  fi
  sources=("$programs"/*.java "$programs/$java"/*.java)
  if ! cat "${sources[@]}" | cmp -s - "$built/$java/sources"; then
    javac -proc:none -Xlint:all,-classfile,-path -Werror -d "$built/$java/classes" -cp "$built/$java/lib/*" "${sources[@]}"
    cat "${sources[@]}" >"$built/$java/sources"
  fi
done

if ! cat "$programs"/go/* | cmp -s - "$built/go.sources"; then
  (cd "$programs/go" && GOTOOLCHAIN=auto GOFLAGS=-mod=readonly go build -buildvcs=false -o "$built/go" .)
  cat "$programs"/go/* >"$built/go.sources"
fi
