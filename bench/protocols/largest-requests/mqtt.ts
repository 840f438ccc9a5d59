import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect } from 'node:net';
import type { Duplex } from 'node:stream';
import { createWebSocketStream, WebSocket } from 'ws';
import type { Ports } from '../../../test/support/server-process.ts';
import { type Case, type Cases, MIB, repeated, times } from './case.ts';

const NO_PROPERTIES = Buffer.of(0);
const PACKET_ID = Buffer.of(0, 1);
const PINGREQ = Buffer.of(0xc0, 0);
const PINGRESP = Buffer.of(0xd0, 0);
const WEB_SOCKET = { sets: ['brokers.mqtt.listeners=[{"port":0,"webSocket":true}]'] };

export const mqtt: Cases = {
  'PUBLISH, 8 MiB with 4,096 user properties': packets(largestPublish),
  'the same over WebSocket': packets(largestPublish, true),
  'SUBSCRIBE, 10,000 filters of 10 levels': packets(() => subscribe(times(10_000, (at) => `${at}${'/a'.repeat(9)}`))),
  '20,000 pipelined SUBSCRIBEs': packets(() => repeated(20_000, subscribe(['#']))),
  'a million WebSocket pings, never read': {
    node: WEB_SOCKET,
    async prepare(ports) {
      const webSocket = new WebSocket(`ws://127.0.0.1:${ports.mqtt}`, 'mqtt').on('error', () => {});
      const [[{ socket }]] = await Promise.all([once(webSocket, 'upgrade'), once(webSocket, 'open')]);
      webSocket.pause();
      const pings = repeated(1_000_000, Buffer.concat([Buffer.of(0x89, 0x80 | 125), Buffer.alloc(4 + 125)]));
      return () => new Promise((resolve) => socket.write(pings, resolve));
    },
  },
};

/**
 * A case that sends the packets returned by `make`, followed by a PINGREQ. It is complete when the PINGRESP arrives.
 */
function packets(make: () => Buffer, isWebSocket = false): Case {
  return {
    ...(isWebSocket && { node: WEB_SOCKET }),
    async prepare(ports) {
      const stream = await logIn(ports, isWebSocket);
      const bytes = Buffer.concat([make(), PINGREQ]);
      return () =>
        new Promise<void>((resolve, reject) => {
          stream.on('data', (chunk: Buffer) => chunk.includes(PINGRESP) && resolve());
          stream.on('end', () => reject(new Error('the connection was closed'))).write(bytes);
        });
    },
  };
}

async function logIn({ mqtt: port }: Ports, isWebSocket: boolean): Promise<Duplex> {
  const stream = isWebSocket
    ? createWebSocketStream(new WebSocket(`ws://127.0.0.1:${port}`, 'mqtt'))
    : connect(port, '127.0.0.1');
  stream.on('error', () => {}).write(packet(0x10, text('MQTT'), Buffer.of(5, 2, 0, 0), NO_PROPERTIES, text('heavy')));
  const [connack] = await once(stream, 'data');
  assert.equal(connack[3], 0);
  return stream;
}

function largestPublish(): Buffer {
  const properties = repeated(4096, Buffer.concat([Buffer.of(0x26), text('a'), text('b')]));
  const payload = Buffer.alloc(8 * MIB);
  return packet(0x32, text('heavy'), PACKET_ID, varint(properties.length), properties, payload);
}

function subscribe(filters: readonly string[]): Buffer {
  const requests = Buffer.concat(filters.flatMap((filter) => [text(filter), Buffer.of(0)]));
  return packet(0x82, PACKET_ID, NO_PROPERTIES, requests);
}

function packet(firstByte: number, ...parts: readonly Buffer[]): Buffer {
  const body = Buffer.concat(parts);
  return Buffer.concat([Buffer.of(firstByte), varint(body.length), body]);
}

function text(value: string): Buffer {
  return Buffer.concat([Buffer.of(value.length >> 8, value.length), Buffer.from(value)]);
}

function varint(value: number): Buffer {
  return value < 0x80 ? Buffer.of(value) : Buffer.concat([Buffer.of(0x80 | (value & 0x7f)), varint(value >> 7)]);
}
