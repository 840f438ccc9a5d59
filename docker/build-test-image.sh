#!/usr/bin/env bash
# Builds robustmq/NAME:dev from programs that tools/install/ provides, so it also works if no image can be pulled.
# Usage: build-test-image.sh minio|versitygw|azurite|postgres|hdfs|node|valkey. The first build of all but the first two takes minutes.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
install=$here/../tools/install
cache=${ROBUST_CACHE:-$HOME/.cache/robustmq}

name=${1:-}
context=$(mktemp -d)
trap 'rm -rf "$context" "$context.log"' EXIT
# test files run side by side and may need the same image
exec 9<"$0"
flock 9

base=
case $name in
  minio | versitygw)
    "$install/s3-servers.sh" "$name"
    cp "$cache/s3-servers/$name" "$context/"
    ;;
  azurite)
    "$install/azurite.sh"
    base=$("$here/choose-base.sh" robustmq/debian:dev)
    cp -a "$cache/azurite/node_modules" "$here/../node_modules/node/bin/node" "$context/"
    ;;
  postgres)
    # it is only built if Docker Hub is unreachable
    base=robustmq/debian-postgres:dev
    "$here/debian-image.sh" "$base" postgresql-15
    ;;
  node | valkey)
    # they are only built if Docker Hub is unreachable
    base=robustmq/debian:dev
    "$here/debian-image.sh" "$base"
    if [ "$name" = valkey ]; then
      "$install/conda.sh" valkey valkey-server
      cp -a "$cache/valkey" "$context/"
    else
      cp -L "$here/../node_modules/node/bin/node" "$context/"
      cp -a "$(dirname "$(readlink -f "$(command -v npm)")")/.." "$context/npm"
    fi
    ;;
  hdfs)
    "$install/hdfs.sh"
    base=$("$here/choose-base.sh" robustmq/debian-java:dev openjdk-17-jre-headless)
    hadoop=$(sed -n 's:.*<hadoop.version>\(.*\)</hadoop.version>.*:\1:p' "$here/hdfs/pom.xml")
    mkdir "$context/lib"
    cp "$cache/hdfs/$hadoop/lib"/*.jar "$context/lib/"
    cp "$here"/hdfs/*.sh "$context/"
    ;;
  *)
    echo "Usage: $0 minio|versitygw|azurite|postgres|hdfs|node|valkey" >&2
    exit 2
    ;;
esac

cp "$here/$name.Dockerfile" "$context/Dockerfile"
# Every engine has the classic builder, but not buildx. Its cache skips the steps whose files have not changed.
if ! DOCKER_BUILDKIT=0 docker build --build-arg "BASE=$base" -t "robustmq/$name:dev" "$context" >"$context.log" 2>&1; then
  cat "$context.log" >&2
  exit 1
fi
