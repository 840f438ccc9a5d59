import { join } from 'node:path';

/**
 * A program that drives one MQTT client in the client's own language. It is started, called and stopped like the
 * programs for Kafka clients (../kafka-clients/program.ts). Every step except `read` completes when the broker has
 * responded.
 *
 * | step | |
 * | --- | --- |
 * | `connect`: id, version, clean, will | with MQTT 3.1.1 (4) or 5; `will` is a message; returns whether the session was present. Python takes `window`: the maximum of unacknowledged messages, 0 for no limit |
 * | `subscribe`: id, filter | with QoS 2; returns the granted QoS |
 * | `publish`: id, topic, payload, qos, retain | |
 * | `burst`: id, messages | publishes many at once, in order per topic; only in Python and Go |
 * | `read`: id, count, ms | returns the messages received since the last read, once there are `count` or after `ms` |
 * | `leave`: id | disconnects with a DISCONNECT |
 * | `drop`: id | closes the connection without a DISCONNECT |
 */
export interface Message {
  readonly topic: string;
  readonly payload: string;
  readonly qos: number;
  readonly retain: boolean;
}

/** Where `tools/install/mqtt-clients.sh` puts the built programs and their dependencies. */
export const BUILD_DIR: string = join(import.meta.dirname, '../../../.cache/mqtt-clients');
