#!/usr/bin/env bash
# Brings the AMQP clients of test/clients/amqp-clients by the package managers of their languages, and builds the program in Java, into .cache/amqp-clients. With
# AMQP=rabbitmq that broker, too. Does what is new alone.
set -euo pipefail

cd "$(dirname "$0")/../.."
programs=$PWD/test/clients/amqp-clients
built=$PWD/.cache/amqp-clients
mkdir -p "$built"
[ "${AMQP:-}" != rabbitmq ] || tools/install/rabbitmq.sh

packages=()
command -v javac >/dev/null || packages+=(default-jdk-headless)
command -v mvn >/dev/null || packages+=(maven)
python3 -c 'import ensurepip' 2>/dev/null || packages+=(python3-venv)
[ ${#packages[@]} -eq 0 ] || tools/install/apt-install.sh "programs in Java and Python" "${packages[@]}" ca-certificates

if ! cmp -s "$programs/python/requirements.txt" "$built/python/requirements.txt"; then
  echo "fetching AMQP clients for Python"
  rm -rf "$built/python"
  python3 -m venv "$built/python"
  "$built/python/bin/pip" install --quiet --only-binary :all: -r "$programs/python/requirements.txt"
  cp "$programs/python/requirements.txt" "$built/python/"
fi

if ! cmp -s "$programs/java/pom.xml" "$built/java/pom.xml"; then
  echo "fetching Spring AMQP"
  rm -rf "$built/java"
  mvn -q -B -Dstyle.color=never -f "$programs/java/pom.xml" dependency:copy-dependencies -DincludeScope=runtime "-DoutputDirectory=$built/java/lib"
  cp "$programs/java/pom.xml" "$built/java/"
fi

if ! cat "$programs"/java/*.java | cmp -s - "$built/java/sources"; then
  javac -proc:none -Xlint:all,-classfile -Werror -d "$built/java/classes" -cp "$built/java/lib/*" "$programs"/java/*.java
  cat "$programs"/java/*.java >"$built/java/sources"
fi
