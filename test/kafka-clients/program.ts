import { type ChildProcessByStdio, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Readable, Writable } from 'node:stream';

/**
 * A program that uses one Kafka client, in the client's own language. It is started with the client's name and the
 * broker's address, and reads one step a line: `{"step":"create","topic":"t","partitions":3}`. To each it answers with
 * a line: `{"ok":null}`, or `{"error":"why"}`. It ends with its input.
 *
 * | step | |
 * | --- | --- |
 * | `create`: topic, partitions | |
 * | `topics` | their names |
 * | `produce`: topic, values, codec, idempotent | with acks=all, in this order; done when the broker has acknowledged all |
 * | `transact`: topic, values | a transaction for each, by one producer; the one of `aborted` is aborted once the broker has it |
 * | `join`: group, topic | becomes a member that begins with the group's commits, or with the earliest record; read_committed. With `autoCommit`, sarama and kafka-go commit each second, not each record |
 * | `read`: count, ms | the values it has got since: when there are `count`, or after `ms`; committed. If that fails, the next `read` has them |
 * | `leave` | the group |
 * | `alter`: topic, name, value | a config of the topic |
 * | `grow`: topic, partitions | how many it has then |
 * | `trim`: topic, before | deletes the records of partition 0 below this offset |
 * | `groups` | their names |
 */
export interface Program {
  /** The end of what it has written to standard error. */
  log?: string;
  do(step: string, words?: Readonly<Record<string, unknown>>): Promise<unknown>;
  /** Ends it as a program ends by itself. */
  end(): Promise<void>;
}

/** Where `tools/install/kafka-clients.sh` puts what the programs are made of. */
export const BUILT: string = join(import.meta.dirname, '../../.cache/kafka-clients');

export const SMALL_JVM: readonly string[] = ['-Xmx256m', '-XX:+UseSerialGC', '-XX:TieredStopAtLevel=1'];

const LOG_CHARACTERS = 4000;

/** `login`: more words for it, about TLS and who it is. */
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
    child.stdin.on('error', () => {}); // a step says that it has ended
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
