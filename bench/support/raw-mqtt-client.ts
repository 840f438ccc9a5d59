import type { Socket } from 'node:net';
import mqttPacket from 'mqtt-packet';
import { dial } from '../../test/support/dial.ts';
import { CONNACK, Frames, type OnPacket, SUBACK } from './mqtt-frames.ts';

/** A minimal MQTT client. */
export class RawMqttClient {
  readonly socket: Socket;
  readonly #receivedTypes = new Set<number>();
  /** If set, the packets of one callback share a write call. */
  isBuffered = false;
  #wake = (): void => {};

  private constructor(socket: Socket, on: OnPacket) {
    this.socket = socket;
    const frames = new Frames((type, packetId, bytes, end, body) => {
      if (type === CONNACK || type === SUBACK) {
        this.#receivedTypes.add(type);
        this.#wake();
      } else on(type, packetId, bytes, end, body);
    });
    socket.on('data', (bytes: Buffer) => frames.push(bytes));
    socket.on('error', () => {}); // an error shows up as lost messages
  }

  static async open(port: number, clientId: string, on: OnPacket, clean = true): Promise<RawMqttClient> {
    const peer = new RawMqttClient(dial(port), on);
    peer.write({ cmd: 'connect', clientId, protocolVersion: 4, clean, keepalive: 0 });
    await peer.waitFor(CONNACK);
    return peer;
  }

  write(packet: object): void {
    this.socket.write(mqttPacket.generate(packet as mqttPacket.Packet)); // callers pass complete packets
  }

  /** Returns false if the caller should wait for 'drain'. */
  send(packet: Buffer): boolean {
    if (this.isBuffered && this.socket.writableCorked === 0) {
      this.socket.cork();
      process.nextTick(() => this.socket.uncork());
    }
    return this.socket.write(packet);
  }

  acknowledge(packetId: number): void {
    this.send(Buffer.of(0x40, 2, packetId >> 8, packetId & 0xff));
  }

  async waitFor(type: number): Promise<void> {
    while (!this.#receivedTypes.has(type)) await new Promise<void>((resolve) => (this.#wake = resolve));
  }
}
