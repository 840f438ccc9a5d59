import { join } from 'node:path';
import { startProgram } from '../kafka-clients/program.ts';
import { BUILD_DIR } from './program.ts';
import { defineClientTests } from './promises.ts';

// Paho for Go is two modules: paho.mqtt.golang for MQTT 3.1.1, and paho.golang for MQTT 5.
defineClientTests({
  name: 'Paho for Go',
  start: (broker) => startProgram([join(BUILD_DIR, 'go-clients')], 'paho', broker),
});
