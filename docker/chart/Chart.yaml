apiVersion: v2
name: robustmq
description: A message broker for MQTT, Kafka, AMQP and RocketMQ
type: application
version: 0.1.3
appVersion: "0.1.3"
kubeVersion: ">=1.27.0-0"
