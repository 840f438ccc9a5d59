import { setTimeout as sleep } from 'node:timers/promises';
import { decodeResponse } from '../../../../brokers/kafka/test/support/core-client.ts';
import { RawClient } from '../../../../brokers/kafka/test/support/raw-client.ts';
import { dial } from '../../../support/dial.ts';
import type { Network } from './client.ts';

/** After this time a client tries the next node. */
const REQUEST_TIMEOUT_MS = 5000;
/** A paused node accepts connections, and each new client would wait a whole request timeout for it. */
const HANDSHAKE_TIMEOUT_MS = 500;
const API_VERSIONS = 18;

/** A network of real nodes, given their Kafka ports. */
export function socketsTo(ports: () => readonly number[]): Network {
  return {
    pause: (ms) => sleep(ms),
    async connect(turn) {
      const client = new RawClient(dial(ports()[turn % ports().length] ?? 0, REQUEST_TIMEOUT_MS));
      const timer = setTimeout(() => client.close(), HANDSHAKE_TIMEOUT_MS);
      client.send(API_VERSIONS, 0, {});
      await client.frame().finally(() => clearTimeout(timer));
      return {
        async call(apiKey, version, message) {
          client.send(apiKey, version, message);
          return decodeResponse(await client.frame(), apiKey, version);
        },
        close: () => client.close(),
      };
    },
  };
}
