#!/usr/bin/env bash
# Brings RabbitMQ, which tests and benchmarks start for themselves (test/support/servers/rabbitmq.ts). It is only unpacked, into .cache/rabbitmq: installed, it would become
# a service of the machine. Does nothing when it is there.
set -euo pipefail

here=$(cd "$(dirname "$0")" && pwd)
place=$here/../../.cache/rabbitmq
erlang=(erlang-{base,crypto,eldap,inets,mnesia,os-mon,parsetools,public-key,runtime-tools,ssl,syntax-tools,tools,xmerl})
dpkg-query -W -f '${Status}\n' erlang-eldap 2>/dev/null | grep -q 'ok installed' || "$here/apt-install.sh" "what RabbitMQ runs on" "${erlang[@]}"
"$here/apt-install.sh" --unpack "$place" RabbitMQ rabbitmq-server
