import { once } from 'node:events';
import type { Socket } from 'node:net';
import { dial } from './dial.ts';
import { Fields } from './kafka-fields.ts';

/**
 * A minimal Kafka connection. Client libraries retry and time out on their own, but the crash rounds must know exactly
 * what was sent and acknowledged. It uses old, non-flexible versions and talks to one node. Consumer group requests are
 * in group-wire.ts.
 */
export class KafkaWire {
  /** Resolves when either side closes the connection. */
  readonly closed: Promise<void>;
  readonly #socket: Socket;
  readonly #waiting = new Map<number, { resolve: (body: Fields) => void; reject: (error: Error) => void }>();
  /**
   * The received chunks. They are concatenated only when a response is complete, because a large response arrives in
   * hundreds of chunks.
   */
  #pieces: Buffer[] = [];
  #bytes = 0;
  /** Size of the next response, once known. */
  #neededBytes = LENGTH_BYTES;
  #nextId = 1;
  #isIgnoringResponses = false;

  static async open(port: number, timeoutMs?: number): Promise<KafkaWire> {
    const socket = dial(port, timeoutMs);
    await once(socket, 'connect');
    return new KafkaWire(socket);
  }

  private constructor(socket: Socket) {
    this.#socket = socket;
    socket.on('data', (bytes: Buffer) => this.#take(bytes));
    socket.on('error', () => {}); // 'close' follows
    this.closed = new Promise((resolve) => {
      socket.on('close', () => {
        for (const { reject } of this.#waiting.values()) reject(new Error('connection lost'));
        this.#waiting.clear();
        resolve();
      });
    });
  }

  close(): void {
    this.#socket.destroy();
  }

  /** Discards all further responses on this connection. The server notices nothing. */
  ignoreResponses(): void {
    this.#isIgnoringResponses = true;
  }

  async createTopic(name: string, partitions: number, replicas = 1): Promise<number> {
    const body = new Fields()
      .int32(1)
      .string(name)
      .int32(partitions)
      .int16(replicas)
      .int32(0)
      .int32(0)
      .int32(30_000)
      .int8(0);
    const reply = await this.request(19, 2, body);
    reply.takeInt32(); // throttle
    return reply.takeArray(() => {
      reply.takeString();
      const error = reply.takeInt16();
      reply.takeString();
      return error;
    })[0] as number; // one topic was requested
  }

  /** The leader of each partition, or -1 if it has none. */
  async leaders(topic: string): Promise<number[]> {
    const reply = await this.request(3, 1, new Fields().int32(1).string(topic));
    reply.takeArray(() => [reply.takeInt32(), reply.takeString(), reply.takeInt32(), reply.takeString()]); // brokers
    reply.takeInt32(); // controller
    const leaders: number[] = [];
    reply.takeArray(() => {
      reply.takeInt16();
      reply.takeString();
      reply.takeInt8(); // internal
      reply.takeArray(() => {
        reply.takeInt16();
        leaders[reply.takeInt32()] = reply.takeInt32();
        reply.takeArray(() => reply.takeInt32()); // replicas
        reply.takeArray(() => reply.takeInt32()); // in-sync replicas
      });
    });
    return leaders;
  }

  async initProducerId(transactionalId: string | null = null): Promise<{ error: number; id: number; epoch: number }> {
    const reply = await this.request(22, 0, new Fields().string(transactionalId).int32(30_000));
    reply.takeInt32(); // throttle
    return { error: reply.takeInt16(), id: reply.takeInt64(), epoch: reply.takeInt16() };
  }

  async produce(
    topic: string,
    partition: number,
    batch: Uint8Array,
    transactionalId: string | null = null,
  ): Promise<{ error: number; offset: number }> {
    const body = new Fields().string(transactionalId).int16(-1).int32(30_000);
    body.int32(1).string(topic).int32(1).int32(partition).bytes(batch);
    const reply = await this.request(0, 7, body);
    return takePartition(reply, () => {
      const answer = { error: reply.takeInt16(), offset: reply.takeInt64() };
      reply.takeInt64(); // log append time
      reply.takeInt64(); // log start
      return answer;
    });
  }

  /** Sends the batch to each partition, in one request. @returns its offset in each partition that accepted it */
  async produceToEach(topic: string, partitions: readonly number[], batch: Uint8Array): Promise<Map<number, number>> {
    const body = new Fields().string(null).int16(-1).int32(30_000).int32(1).string(topic).int32(partitions.length);
    for (const partition of partitions) body.int32(partition).bytes(batch);
    const reply = await this.request(0, 7, body);
    const offsets = new Map<number, number>();
    reply.takeArray(() => {
      reply.takeString();
      reply.takeArray(() => {
        const [partition, error, offset] = [reply.takeInt32(), reply.takeInt16(), reply.takeInt64()];
        reply.takeInt64(); // log append time
        reply.takeInt64(); // log start
        if (error === 0) offsets.set(partition, offset);
      });
    });
    return offsets;
  }

  /** The first offset (-2), the end offset (-1), or the first offset at or after a timestamp. */
  async listOffset(topic: string, partition: number, which: number): Promise<{ error: number; offset: number }> {
    const body = new Fields().int32(-1).int32(1).string(topic).int32(1).int32(partition).int64(which);
    const reply = await this.request(2, 1, body);
    return takePartition(reply, () => {
      const error = reply.takeInt16();
      reply.takeInt64(); // timestamp
      return { error, offset: reply.takeInt64() };
    });
  }

  async fetch(
    topic: string,
    partition: number,
    from: number,
    maxBytes: number,
    maxWaitMs = 500,
  ): Promise<{ error: number; highWatermark: number; records: Uint8Array }> {
    const body = new Fields()
      .int32(-1)
      .int32(maxWaitMs)
      .int32(1)
      .int32(8 << 20)
      .int8(0);
    body.int32(1).string(topic).int32(1).int32(partition).int64(from).int32(maxBytes);
    const reply = await this.request(1, 4, body);
    reply.takeInt32(); // throttle
    return takePartition(reply, () => {
      const error = reply.takeInt16();
      const highWatermark = reply.takeInt64();
      reply.takeInt64(); // last stable offset
      reply.takeArray(() => reply.takeInt64() + reply.takeInt64()); // aborted transactions
      return { error, highWatermark, records: reply.takeBytes() };
    });
  }

  /** @returns the response after its correlation ID */
  request(apiKey: number, version: number, body: Fields): Promise<Fields> {
    const id = this.#nextId++;
    const payload = Buffer.concat([
      new Fields().int16(apiKey).int16(version).int32(id).string('crash-rounds').toBuffer(),
      body.toBuffer(),
    ]);
    return new Promise((resolve, reject) => {
      if (this.#socket.destroyed) return reject(new Error('connection lost'));
      this.#waiting.set(id, { resolve, reject });
      this.#socket.write(new Fields().bytes(payload).toBuffer());
    });
  }

  #take(bytes: Buffer): void {
    if (this.#isIgnoringResponses) return;
    this.#pieces.push(bytes);
    this.#bytes += bytes.length;
    while (this.#bytes >= this.#neededBytes) {
      const received = Buffer.concat(this.#pieces);
      const end = LENGTH_BYTES + received.readInt32BE(0);
      const isComplete = received.length >= end;
      const rest = isComplete ? received.subarray(end) : received;
      this.#pieces = [rest];
      this.#bytes = rest.length;
      this.#neededBytes = isComplete ? LENGTH_BYTES : end;
      if (!isComplete) continue;
      const reply = new Fields(received.subarray(LENGTH_BYTES, end));
      const id = reply.takeInt32();
      this.#waiting.get(id)?.resolve(reply);
      this.#waiting.delete(id);
    }
  }
}

const LENGTH_BYTES = 4;

/** Reads the response for a request with one topic and one partition. */
export function takePartition<T>(reply: Fields, take: () => T): T {
  const [partitions] = reply.takeArray(() => {
    reply.takeString();
    return reply.takeArray(() => {
      reply.takeInt32();
      return take();
    });
  });
  const [answer] = partitions ?? [];
  if (answer === undefined) throw new Error('the response lacks the requested partition');
  return answer;
}
