#!/usr/bin/env bash
# Brings Apache RocketMQ, which tests and benchmarks start for themselves (test/support/servers/apache-rocketmq.ts), by Maven into .cache/apache-rocketmq. Does what is new alone.
set -euo pipefail

cd "$(dirname "$0")/../.."
pom=$PWD/test/support/servers/apache-rocketmq.pom.xml
built=$PWD/.cache/apache-rocketmq
command -v javac >/dev/null && command -v mvn >/dev/null || tools/install/apt-install.sh "Java and Maven" default-jdk-headless maven ca-certificates

if ! cmp -s "$pom" "$built/pom.xml"; then
  echo "fetching Apache RocketMQ"
  rm -rf "$built"
  mvn -q -B -Dstyle.color=never -f "$pom" dependency:copy-dependencies -DincludeScope=runtime "-DoutputDirectory=$built/lib"
  cp "$pom" "$built/pom.xml"
fi

if ! cmp -s test/support/servers/ApacheRocketMq.java "$built/sources"; then
  javac -proc:none -d "$built/classes" -cp "$built/lib/*" test/support/servers/ApacheRocketMq.java
  cp test/support/servers/ApacheRocketMq.java "$built/sources"
fi
