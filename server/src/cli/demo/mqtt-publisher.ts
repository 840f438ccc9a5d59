import { connect, type Socket } from 'node:net';

const CONNECT = 0x10;
const PUBLISH = 0x30;
/** Protocol level 4 (MQTT 3.1.1), a clean session, and no keep-alive. */
const CONNECT_OPTIONS = Buffer.of(4, 0x02, 0, 0);
/** The largest remaining length that fits in one byte. */
const MAX_BODY_BYTES = 127;

/** Publishes short messages at QoS 0 to a local port, so that the demo needs no client library. */
export class MqttPublisher {
  readonly #port: number;
  #socket: Socket | undefined;

  constructor(port: number) {
    this.#port = port;
  }

  /** Connects first if necessary. Resolves when the message is written. */
  publish(topic: string, payload: string): Promise<void> {
    const socket = this.#socket?.writable ? this.#socket : this.#connect();
    return new Promise((resolve, reject) => {
      socket.write(packet(PUBLISH, string(topic), Buffer.from(payload)), (error) =>
        error ? reject(error) : resolve(),
      );
    });
  }

  close(): void {
    this.#socket?.destroy();
  }

  #connect(): Socket {
    this.#socket = connect(this.#port, '127.0.0.1').resume();
    // `publish` gets errors from the callback of its write
    this.#socket.on('error', () => {});
    // a client need not wait for CONNACK (MQTT 3.1.1, section 3.1.4)
    this.#socket.write(packet(CONNECT, string('MQTT'), CONNECT_OPTIONS, string('demo-sensor')));
    return this.#socket;
  }
}

function packet(type: number, ...fields: readonly Buffer[]): Buffer {
  const body = Buffer.concat(fields);
  if (body.length > MAX_BODY_BYTES) throw new RangeError(`the demo's packets are limited to ${MAX_BODY_BYTES} bytes`);
  return Buffer.concat([Buffer.of(type, body.length), body]);
}

function string(text: string): Buffer {
  return Buffer.concat([Buffer.of(0, Buffer.byteLength(text)), Buffer.from(text)]);
}
