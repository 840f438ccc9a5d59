import { existsSync, type FSWatcher, watch } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { SeededRandom } from '@robustmq/core/internal/testing';
import type { S3Moment } from '../../../test/support/servers/s3-proxy.ts';
import type { S3Request } from '../../../test/support/servers/s3-request.ts';

/** How long to wait for a step before choosing another. */
const WAIT_MS = 8000;
/** Maximum delay of a kill after a response. The node's next action is a commit to Meta or a file operation. */
const MAX_KILL_DELAY_MS = 40;
/** Minimum number of kills at each step. */
const MIN_HITS = 2;

const REQUESTS: readonly string[] = [
  'MULTIPART-BEGIN seg',
  'PART seg',
  'MULTIPART-END seg',
  'MULTIPART-ABORT seg',
  'PUT seg',
  'GET seg',
  'PUT manifest',
  'DELETE manifest',
];
const MOMENTS: readonly S3Moment[] = ['asked', 'done', 'answered'];
const META_WRITE = 'Meta: a write';
const FILE_DELETED = 'disk: a local file is deleted';
const FILE_CREATED = 'disk: a local file is created';

/**
 * Kills a node at one step of a segment move at a time: at its proxied requests to the object store, and at its disk
 * operations.
 */
export class StepKills {
  readonly hits: Map<string, number> = new Map([
    ...REQUESTS.flatMap((request) => MOMENTS.map((moment): [string, number] => [`${request}, ${moment}`, 0])),
    [META_WRITE, 0],
    [FILE_DELETED, 0],
    [FILE_CREATED, 0],
  ]);
  readonly #random: SeededRandom;
  #armed: { readonly step: string; hit(): Promise<void> } | undefined;
  #watchers: FSWatcher[] = [];

  constructor(random: SeededRandom) {
    this.#random = random;
  }

  get missing(): string[] {
    return [...this.hits].filter(([, hits]) => hits < MIN_HITS).map(([step]) => step);
  }

  /** Watches the node's data directory. */
  watch(data: string): void {
    const segments = join(data, 'engines/local/segments');
    this.#watchers = [
      watch(join(data, 'meta'), () => void this.#at(META_WRITE)),
      watch(segments, (event, name) => {
        if (event === 'rename' && name !== null)
          void this.#at(existsSync(join(segments, name)) ? FILE_CREATED : FILE_DELETED);
      }),
    ];
  }

  close(): void {
    for (const watcher of this.#watchers) watcher.close();
  }

  /** Hook for the proxy that forwards the node's requests. */
  pause({ kind, key }: S3Request, moment: S3Moment): Promise<void> | undefined {
    const [, where = ''] = /\/(seg|manifest)\//.exec(key) ?? [];
    return this.#at(`${kind} ${where}, ${moment}`);
  }

  /**
   * Chooses one of the least hit steps and kills the node when it reaches that step.
   * @returns the step, or undefined if the node did not reach it
   */
  async next(kill: () => Promise<void>): Promise<string | undefined> {
    const least = Math.min(...this.hits.values());
    const steps = [...this.hits].filter(([, hits]) => hits <= least + 1).map(([step]) => step);
    const step = steps[Math.floor(this.#random.next() * steps.length)] ?? META_WRITE;
    const late = new AbortController();
    try {
      return await new Promise((resolve) => {
        this.#armed = {
          step,
          hit: async () => {
            this.#armed = undefined;
            if (step.endsWith('answered')) await sleep(this.#random.next() * MAX_KILL_DELAY_MS);
            await kill();
            this.hits.set(step, (this.hits.get(step) ?? 0) + 1);
            // wait until the node's sockets are seen to be closed
            await sleep(20);
            resolve(step);
          },
        };
        sleep(WAIT_MS, undefined, { signal: late.signal }).then(
          () => {
            if (this.#armed?.step === step) resolve(undefined);
          },
          () => {},
        );
      });
    } finally {
      this.#armed = undefined;
      late.abort();
    }
  }

  table(): string {
    return [...this.hits].map(([step, hits]) => `  ${step.padEnd(32)} ${hits}`).join('\n');
  }

  #at(step: string): Promise<void> | undefined {
    return this.#armed?.step === step ? this.#armed.hit() : undefined;
  }
}
