import { join } from 'node:path';

/**
 * A program that uses one MQTT client, in the client's own language: started, asked and ended as those of Kafka's
 * clients (../kafka-clients/program.ts). Each step but `read` is done when the broker has answered.
 *
 * | step | |
 * | --- | --- |
 * | `connect`: id, version, clean, will | with MQTT 3.1.1 (4) or 5; `will` is a message; whether the session was there. Python takes `window`: unacknowledged messages at most, 0 for no limit |
 * | `subscribe`: id, filter | with QoS 2; the QoS that is granted |
 * | `publish`: id, topic, payload, qos, retain | |
 * | `burst`: id, messages | publishes many at once, those of one topic in their order; only in Python and Go |
 * | `read`: id, count, ms | the messages that this connection has got since: when there are `count`, or after `ms` |
 * | `leave`: id | with a DISCONNECT |
 * | `drop`: id | the connection ends without a word |
 */
export interface Message {
  readonly topic: string;
  readonly payload: string;
  readonly qos: number;
  readonly retain: boolean;
}

/** Where `tools/install/mqtt-clients.sh` puts what the programs are made of. */
export const BUILT: string = join(import.meta.dirname, '../../.cache/mqtt-clients');
