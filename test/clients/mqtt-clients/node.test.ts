import { join } from 'node:path';
import { startProgram } from '../kafka-clients/program.ts';
import { defineClientTests } from './promises.ts';

const COMMAND = [process.execPath, join(import.meta.dirname, 'node/main.ts')];

defineClientTests({ name: 'MQTT.js', start: (broker) => startProgram(COMMAND, 'MQTT.js', broker) });
