#!/usr/bin/env bash
# Installs RabbitMQ 4.2, the reference for AMQP (test/support/servers/rabbitmq.ts).
exec "$(dirname "$0")/conda.sh" rabbitmq-4 rabbitmq-server=4.2
