#!/usr/bin/env bash
# Installs Qpid Proton and Qpid JMS into .cache/qpid, and builds the Java program of test/clients/qpid.
set -euo pipefail

cd "$(dirname "$0")/../.."
programs=$PWD/test/clients/qpid
built=$PWD/.cache/qpid

packages=()
command -v javac >/dev/null || packages+=(default-jdk-headless)
command -v mvn >/dev/null || packages+=(maven)
# pip compiles Proton's C library
command -v gcc >/dev/null || packages+=(gcc)
command -v python3-config >/dev/null || packages+=(python3-dev)
python3 -c 'import ensurepip' 2>/dev/null || packages+=(python3-venv)
[ ${#packages[@]} -eq 0 ] || tools/install/apt-install.sh "Qpid's clients" "${packages[@]}" ca-certificates

[ -d "$built/python" ] || python3 -m venv "$built/python"
"$built/python/bin/pip" install --quiet python-qpid-proton==0.40.0

if ! cmp -s "$programs/pom.xml" "$built/java/pom.xml"; then
  rm -rf "$built/java"
  mvn -q -B -Dstyle.color=never -f "$programs/pom.xml" dependency:copy-dependencies -DincludeScope=runtime "-DoutputDirectory=$built/java/lib"
  cp "$programs/pom.xml" "$built/java/"
fi
javac -proc:none -Xlint:all,-classfile -Werror -d "$built/java/classes" -cp "$built/java/lib/*" "$programs/Jms.java"
