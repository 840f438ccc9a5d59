#!/usr/bin/env bash
# Brings the Kafka clients of test/clients/kafka-clients by the package managers of their languages, and builds the programs that use them, into .cache/kafka-clients.
# Does what is new alone.
set -euo pipefail

cd "$(dirname "$0")/../.."
tools/install/commands.sh kcat
tools/install/kafka.sh
tools/install/kafka.sh streams-connect
tools/install/kafka-python.sh

programs=$PWD/test/clients/kafka-clients
built=$PWD/.cache/kafka-clients
mkdir -p "$built"

packages=()
command -v javac >/dev/null || packages+=(default-jdk-headless)
command -v go >/dev/null || packages+=(golang-go)
[ ${#packages[@]} -eq 0 ] || tools/install/apt-install.sh "programs in Java and Go" "${packages[@]}" ca-certificates

(cd "$programs/go" && GOTOOLCHAIN=auto GOFLAGS=-mod=readonly go build -o "$built/go-clients" .)

if [ ! -d "$built/java" ] || [ -n "$(find "$programs/java" -newer "$built/java" -name '*.java')" ]; then
  version=$(sed -n 's:.*<kafka.version>\(.*\)</kafka.version>.*:\1:p' test/support/servers/apache-kafka.pom.xml)
  jars=${ROBUST_CACHE:-$HOME/.cache/robustmq}/kafka/$version-streams-connect
  javac -proc:none -Xlint:all -Werror -d "$built/java" -cp "$jars/*" "$programs"/java/*.java
  touch "$built/java"
fi

if [ ! -d "$built/java-schemas/classes" ] || [ -n "$(find "$programs/java-schemas" -type f -newer "$built/java-schemas/classes")" ]; then
  echo "fetching a serializer for Java"
  version=$(sed -n 's:.*<kafka.version>\(.*\)</kafka.version>.*:\1:p' test/support/servers/apache-kafka.pom.xml)
  jars=${ROBUST_CACHE:-$HOME/.cache/robustmq}/kafka/$version
  command -v mvn >/dev/null || tools/install/apt-install.sh "Maven" maven
  rm -rf "$built/java-schemas"
  mvn -q -B -Dstyle.color=never -f "$programs/java-schemas/pom.xml" dependency:copy-dependencies -DincludeScope=runtime "-DoutputDirectory=$built/java-schemas/lib"
  javac -proc:none -Xlint:all,-classfile -Werror -d "$built/java-schemas/new" -cp "$built/java-schemas/lib/*:$jars/*" "$programs"/java-schemas/*.java
  mv "$built/java-schemas/new" "$built/java-schemas/classes"
fi

newest_java=4.4.0
if [ ! -f "$built/java-newest/kafka-clients-$newest_java.jar" ]; then
  echo "fetching the Java client $newest_java"
  rm -rf "$built/java-newest"
  mvn -q -B -Dstyle.color=never dependency:copy "-Dartifact=org.apache.kafka:kafka-clients:$newest_java" "-DoutputDirectory=$built/java-newest"
fi
