import { setTimeout as sleep } from 'node:timers/promises';
import { decodeAnswer } from '../../../brokers/kafka/test/support/core-client.ts';
import { RawClient } from '../../../brokers/kafka/test/support/raw-client.ts';
import { dial } from '../../support/dial.ts';
import type { Network } from './client.ts';

/** Then a client tries the next node. */
const PATIENCE_MS = 5000;

/** Real nodes, by their ports for Kafka. */
export function socketsTo(ports: () => readonly number[]): Network {
  return {
    pause: (ms) => sleep(ms),
    async connect(turn) {
      const client = new RawClient(dial(ports()[turn % ports().length] ?? 0, PATIENCE_MS));
      return {
        async call(apiKey, version, message) {
          client.send(apiKey, version, message);
          return decodeAnswer(await client.frame(), apiKey, version);
        },
        close: () => client.close(),
      };
    },
  };
}
