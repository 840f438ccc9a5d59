/** A remoting protocol client that sends individual requests. */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { type Command, encodeHead, FrameReader, ONE_WAY, RESPONSE } from '../../src/remoting/frame.ts';

type Values = Record<string, string | number | boolean | undefined>;
type Body = Uint8Array | string | object;

export function frame(code: number, values: Values = {}, body: Body = '', more = {}): Buffer {
  const bytes = body instanceof Uint8Array ? body : Buffer.from(typeof body === 'string' ? body : JSON.stringify(body));
  const fields = Object.fromEntries(Object.entries(values).map(([name, value]) => [name, value?.toString()]));
  return Buffer.concat([
    encodeHead({ code, opaque: 0, flag: 0, isBinary: false, fields, ...more }, bytes.length),
    bytes,
  ]);
}

export function properties(values: Values): string {
  return Object.entries(values)
    .map(([name, value]) => `${name}\x01${value}\x02`)
    .join('');
}

export function batch(...messages: [body: string, values: Values][]): Buffer {
  return Buffer.concat(
    messages.flatMap(([text, values]) => {
      const [body, more] = [Buffer.from(text), Buffer.from(properties(values))];
      const head = Buffer.alloc(20);
      head.writeInt32BE(22 + body.length + more.length);
      head.writeInt32BE(body.length, 16);
      return [head, body, Buffer.of(more.length >> 8, more.length), more];
    }),
  );
}

/** Decodes messages as the Java client does. */
export function messagesIn(bytes: Buffer) {
  const messages = [];
  for (let at = 0; at < bytes.length; at += bytes.readInt32BE(at)) {
    const bodyEnd = at + 88 + bytes.readInt32BE(at + 84);
    const lengthBytes = bytes.readUInt32BE(at + 4) === 0xdaa320a7 ? 1 : 2;
    const topicEnd = bodyEnd + lengthBytes + bytes.readIntBE(bodyEnd, lengthBytes);
    const pairs = bytes.toString('utf8', topicEnd + 2, topicEnd + 2 + bytes.readInt16BE(topicEnd)).split('\x02');
    messages.push({
      flag: bytes.readInt32BE(at + 16),
      offset: Number(bytes.readBigInt64BE(at + 20)),
      locator: `${bytes.readBigInt64BE(at + 28)}`,
      storedAt: Number(bytes.readBigInt64BE(at + 56)),
      retries: bytes.readInt32BE(at + 72),
      body: bytes.toString('utf8', at + 88, bodyEnd),
      topic: bytes.toString('utf8', bodyEnd + lengthBytes, topicEnd),
      properties: Object.fromEntries(pairs.slice(0, -1).map((pair) => pair.split('\x01'))),
    });
  }
  return messages;
}

export class Wire {
  /** Requests received from the broker. */
  readonly brokerRequests: Command[] = [];
  readonly socket: Socket;
  readonly closed: Promise<unknown>;
  isBinary = false;
  credentials: Values = {};
  readonly #waiting = new Map<number, (response: Command) => void>();
  #opaque = 0;

  constructor(port: number) {
    const reader = new FrameReader();
    this.socket = connect({ port, host: '127.0.0.1', noDelay: true }).on('error', () => {});
    this.closed = once(this.socket, 'close').catch(() => {});
    this.socket.on('data', (chunk: Buffer) => {
      reader.push(chunk);
      for (let command = reader.next(2 ** 24); command !== undefined; command = reader.next(2 ** 24))
        if (command.flag & RESPONSE) this.#waiting.get(command.opaque)?.(command);
        else this.brokerRequests.push(command);
    });
  }

  ask(code: number, values?: Values, body?: Body): Promise<Command> {
    const opaque = ++this.#opaque;
    this.socket.write(frame(code, { ...this.credentials, ...values }, body, { opaque, isBinary: this.isBinary }));
    return new Promise((resolve) => this.#waiting.set(opaque, resolve));
  }

  /**
   * Sends a request and returns its JSON body, or its header fields if the body is empty.
   * @throws if the response status is not success
   */
  async json(code: number, values?: Values, body?: Body) {
    const response = await this.ask(code, values, body);
    if (response.code !== 0) throw new Error(`status ${response.code}: ${response.remark}`);
    return response.body.length > 0 ? JSON.parse(`${response.body}`) : response.fields;
  }

  oneWay(code: number, values?: Values, body?: Body): void {
    this.socket.write(frame(code, { ...this.credentials, ...values }, body, { flag: ONE_WAY }));
  }
}
