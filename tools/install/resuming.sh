#!/usr/bin/env bash
# Installs Faust, Spark, Flink and Kafka Streams for test/clients/resuming into .cache/resuming. Does nothing when they are there.
set -euo pipefail

cd "$(dirname "$0")/../.."
programs=test/clients/resuming
home=.cache/resuming

tools/install/kafka.sh streams-connect
tools/install/jars.sh "$home/flink" "$programs/flink.pom.xml"
tools/install/jars.sh "$home/spark" "$programs/spark.pom.xml"
tools/install/venv.sh "$home/python" "$programs/requirements.txt"
# it has no wheel
spark=$(sed -n 's:^      <version>\(.*\)</version>:\1:p' "$programs/spark.pom.xml")
[ -d "$home"/python/lib/*/site-packages/"pyspark-$spark.dist-info" ] ||
  "$home/python/bin/pip" install --quiet --disable-pip-version-check "pyspark==$spark"
