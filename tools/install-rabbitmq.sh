#!/usr/bin/env bash
# Brings RabbitMQ, which tests and benchmarks start for themselves (test/support/servers/rabbitmq.ts). It is only unpacked, into .cache/rabbitmq: installed, it would become
# a service of the machine. Does nothing when it is there.
set -euo pipefail

tools=$(cd "$(dirname "$0")" && pwd)
place=$tools/../.cache/rabbitmq
erlang=(erlang-{base,crypto,eldap,inets,mnesia,os-mon,parsetools,public-key,runtime-tools,ssl,syntax-tools,tools,xmerl})
dpkg-query -W -f '${Status}\n' erlang-eldap 2>/dev/null | grep -q 'ok installed' || "$tools/apt-install.sh" "what RabbitMQ runs on" "${erlang[@]}"

[ ! -d "$place" ] || exit 0
rm -rf "$place-fetched"
mkdir -p "$place-fetched"
cd "$place-fetched"
download() { apt-get download -qq -o APT::Sandbox::User=root rabbitmq-server; }
download || { apt-get update -qq && download; }
dpkg -x rabbitmq-server_*.deb .
rm rabbitmq-server_*.deb
mv "$place-fetched" "$place"
