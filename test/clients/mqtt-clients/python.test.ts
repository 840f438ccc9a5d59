import { join } from 'node:path';
import { startProgram } from '../kafka-clients/program.ts';
import { BUILD_DIR } from './program.ts';
import { defineClientTests } from './promises.ts';

const COMMAND = [join(BUILD_DIR, 'python/bin/python3'), join(import.meta.dirname, 'python/main.py')];

defineClientTests({ name: 'paho-mqtt', start: (broker) => startProgram(COMMAND, 'paho-mqtt', broker) });
