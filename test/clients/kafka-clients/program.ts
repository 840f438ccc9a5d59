import { type ChildProcessByStdio, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Readable, Writable } from 'node:stream';

/**
 * A program that uses one Kafka client, written in the client's own language. It is started with the client's name and
 * the broker's address, and reads one step per line: `{"step":"create","topic":"t","partitions":3}`. It answers each
 * with one line, `{"ok":null}` or `{"error":"why"}`, and exits when its input ends.
 *
 * | step | |
 * | --- | --- |
 * | `create`: topic, partitions | |
 * | `topics` | returns the topic names |
 * | `produce`: topic, values, codec, idempotent | sends in order with acks=all; returns when the broker has acknowledged all |
 * | `transact`: topic, values | one transaction per value, by one producer; the one for `aborted` is aborted once the broker has it |
 * | `join`: group, topic | joins the group with read_committed, starting from its commits or the earliest record. With `autoCommit`, sarama and kafka-go commit every second instead of every record. Java, confluent-kafka and franz-go take `protocol: 'consumer'`, and with `regex` the topic is a regular expression. Java and confluent-kafka take `rack`, and then refresh their metadata every 3 s |
 * | `read`: count, ms | commits and returns the new values, once there are `count` or after `ms`. If that fails, the next `read` returns them |
 * | `leave` | leaves the group |
 * | `alter`: topic, name, value | sets a topic config |
 * | `grow`: topic, partitions | increases the partition count to this total |
 * | `trim`: topic, before | deletes the records of partition 0 below this offset |
 * | `groups` | returns the group names |
 */
export interface Program {
  /** The tail of its standard error. */
  log?: string;
  do(step: string, words?: Readonly<Record<string, unknown>>): Promise<unknown>;
  /** Lets the program exit normally. */
  end(): Promise<void>;
}

/** Where `tools/install/kafka-clients.sh` puts the built programs and their dependencies. */
export const BUILD_DIR: string = join(import.meta.dirname, '../../../.cache/kafka-clients');

export const SMALL_JVM: readonly string[] = ['-Xmx256m', '-XX:+UseSerialGC', '-XX:TieredStopAtLevel=1'];

const LOG_CHARACTERS = 4000;

/** Starts a program for the named client. `login` holds additional arguments for TLS and authentication. */
export function startProgram(command: readonly string[], client: string, broker: string, ...login: string[]): Program {
  const [file = '', ...words] = command;
  return new ChildProgram(spawn(file, [...words, client, broker, ...login], { stdio: 'pipe' }), client);
}

class ChildProgram implements Program {
  readonly #child: ChildProcessByStdio<Writable, Readable, Readable>;
  readonly #client: string;
  readonly #exit: Promise<unknown>;
  readonly #answers: AsyncIterator<string>;
  log = '';

  constructor(child: ChildProcessByStdio<Writable, Readable, Readable>, client: string) {
    this.#child = child;
    this.#client = client;
    this.#exit = once(child, 'exit');
    child.stdin.on('error', () => {}); // the next step reports that the program has ended
    this.#answers = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      this.log = (this.log + text).slice(-LOG_CHARACTERS);
    });
  }

  async do(step: string, words: Readonly<Record<string, unknown>> = {}): Promise<unknown> {
    this.#child.stdin.write(`${JSON.stringify({ step, ...words })}\n`);
    const { value, done } = await this.#answers.next();
    const answer = done === true ? { error: 'the program has ended' } : JSON.parse(value);
    if ('error' in answer) throw new Error(`${this.#client} can't ${step}: ${answer.error}\n${this.log}`);
    return answer.ok;
  }

  async end(): Promise<void> {
    this.#child.stdin.end();
    const timeout = setTimeout(() => this.#child.kill('SIGKILL'), 10_000);
    await this.#exit;
    clearTimeout(timeout);
  }
}
