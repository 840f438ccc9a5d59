import { ClientLog, LogLimit } from '@robustmq/broker-common';
import type { Logger } from '@robustmq/core';
import { Identity } from '../../src/access/identity.ts';
import { Connection, type ConnectionPort, type ConnectionServices } from '../../src/connection.ts';
import { decodeAnswer, framed } from '../support/core-client.ts';

/** Correlation id of the valid probe request that follows each frame. */
const PROBE = 0x5eed_5eed;
const API_VERSIONS = framed(Buffer.from([0, 18, 0, 0, 0x5e, 0xed, 0x5e, 0xed, 0xff, 0xff]));
/**
 * Fetch, JoinGroup, SyncGroup and ShareFetch may wait for as long as the request specifies, so the client disconnects
 * early.
 */
const MAY_WAIT = [1, 11, 14, 78];
const WAIT_MS = 20;
/**
 * Hangs are measured in polls, because elapsed time is unreliable on a busy machine. At 10 ms apart, this is at least
 * ten seconds.
 */
const HANG_LOOKS = 1000;
const SHOWN_BYTES = 2000;

/** The client side of a connection without a socket. */
export class Line implements ConnectionPort {
  readonly #services: ConnectionServices;
  readonly #logger: Logger;
  readonly #connection: Connection;
  isOpen = true;
  #frame = Buffer.alloc(0);
  #isWhole = true;
  #since = 0;
  #looks = 0;
  #done: (goesOn: boolean) => void = () => {};

  constructor(services: ConnectionServices, logger: Logger) {
    this.#services = services;
    this.#logger = logger;
    this.#connection = new Connection(services, this, {
      identity: new Identity({ name: 'anonymous', tenant: 'default' }, {}),
      endpoint: { host: 'broker.test', port: 9092 },
      log: new ClientLog(new LogLimit(services.clock), logger, 'client.test'),
    });
  }

  /** Describes the current frame, for failure reports. */
  get told(): string {
    const hex = this.#frame.toString('hex', 0, SHOWN_BYTES);
    return `API ${this.#frame.readInt16BE(4)} version ${this.#frame.readInt16BE(6)}: ${hex}`;
  }

  /** @returns whether the connection is still open after the frame was answered or refused */
  send(frame: Buffer, isWhole: boolean): Promise<boolean> {
    this.#frame = frame;
    this.#isWhole = isWhole;
    this.#since = performance.now();
    this.#looks = 0;
    return new Promise((resolve) => {
      this.#done = resolve;
      this.#connection.receive(Buffer.concat([frame, API_VERSIONS]));
    });
  }

  /** Called periodically to detect hangs. */
  look(): void {
    this.#looks++;
    const mayWait = !this.#isWhole || MAY_WAIT.includes(this.#frame.readInt16BE(4));
    if (mayWait ? performance.now() - this.#since < WAIT_MS : this.#looks < HANG_LOOKS) return;
    if (!mayWait) this.#logger.error({ hangs: performance.now() - this.#since }, 'no answer');
    this.hangUp();
  }

  hangUp(): void {
    this.#connection.close('client');
  }

  write(parts: readonly Uint8Array[], heldBytes: number): void {
    const answer = Buffer.concat(parts);
    this.#services.output.release(heldBytes);
    if (answer.readInt32BE(4) === PROBE) this.#done(true);
    else if (this.#isWhole) this.#read(answer);
  }

  setReading(): void {}

  close(): void {
    if (!this.isOpen) return;
    this.isOpen = false;
    this.#done(false);
  }

  /** Checks that the response is valid in the protocol, whatever the request was. */
  #read(answer: Buffer): void {
    const [apiKey, version] = [this.#frame.readInt16BE(4), this.#frame.readInt16BE(6)];
    const entry = this.#services.apis.get(apiKey);
    try {
      decodeAnswer(answer, apiKey, entry !== undefined && version >= entry.min && version <= entry.max ? version : 0);
    } catch (err) {
      this.#logger.error({ err }, 'an answer that nobody can read');
    }
  }
}
