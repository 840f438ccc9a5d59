import type { Topic } from '@robustmq/core';
import { Loop, settlesWithin } from '@robustmq/core/internal';
import { waitUntilCaughtUp } from './caught-up.ts';
import { isResponsible, type MirrorContext, mirroredTopic, stillMirrored } from './context.ts';
import { notReady, reasonOf } from './errors.ts';
import type { Reports } from './reports.ts';
import { ShardPromotion } from './shard-promotion.ts';
import type { Source } from './source.ts';
import type { PromotedTopic } from './status.ts';

const RESUME_INTERVAL_MS = 5000;
/** How long a forced promotion waits for the source's positions. */
const FORCED_WAIT_MS = 3000;

/**
 * Makes mirrors writable. Any node can run the steps, also at the same time as another, and one node repeats them after
 * a crash. No topic takes writes before every shard of the topics that are promoted with it has stopped copying.
 */
export class Promotion {
  readonly #context: MirrorContext;
  readonly #sources: ReadonlyMap<string, Source>;
  readonly #reports: Reports;
  readonly #shards: ShardPromotion;
  readonly #loop: Loop;
  /** The ids of the promotions that were unfinished in the last round. */
  #unfinished = new Set<string>();
  #commands = 0;

  constructor(context: MirrorContext, sources: ReadonlyMap<string, Source>, reports: Reports) {
    this.#context = context;
    this.#sources = sources;
    this.#reports = reports;
    this.#shards = new ShardPromotion(context);
    const intervalMs = Math.min(
      RESUME_INTERVAL_MS,
      ...[...sources.values()].map((one) => one.config.refreshIntervalMs),
    );
    this.#loop = new Loop({ ...context, name: 'mirror promotions', intervalMs, round: () => this.#resumeAll() });
    this.#loop.start(0);
  }

  async promote(names: readonly string[], force: boolean): Promise<PromotedTopic[]> {
    const named = [...new Set(names)].map((name) => mirroredTopic(this.#context, name));
    const begun = this.#begun();
    const related = [...new Set(named.map(promotionOf))].flatMap((id) => begun.get(id) ?? []);
    const topics = stillMirrored(this.#context, [...new Set([...named, ...related])]);
    let groupsError: string | undefined;
    this.#commands++;
    try {
      // topics are marked one by one, so the id says how many belong together
      groupsError = await this.#run(topics, `${topics.length}/${this.#context.random.uuid()}`, force);
    } catch (error) {
      const hint = force ? 'Repeat the command' : 'Repeat the command, or add --force to promote what has been copied';
      // another node may have finished meanwhile
      if (stillMirrored(this.#context, topics).length > 0) throw notReady(reasonOf(error), hint);
    } finally {
      this.#commands--;
    }
    return named.map(({ name }) => {
      const { promoted } = mirroredTopic(this.#context, name);
      if (promoted === undefined) throw notReady(`${name} was deleted and mirrored again`, 'Repeat the command');
      return { topic: name, ends: promoted.ends, groupsError };
    });
  }

  close(): void {
    this.#shards.close();
    void this.#loop.stop();
  }

  /** @returns why a forced promotion lacks some positions */
  async #run(wanted: readonly Topic[], id: string, force: boolean): Promise<string | undefined> {
    const { mirrors, clock, logger, signal } = this.#context;
    const topics = (): Topic[] => {
      signal.throwIfAborted();
      return stillMirrored(this.#context, wanted);
    };
    const isForced = force || wanted.every(({ mirror }) => mirror?.promotion?.isForced);
    if (!isForced)
      await this.#bySource(topics(), (source, own) => waitUntilCaughtUp(this.#context, source, this.#reports, own));
    for (const topic of topics()) await mirrors.beginPromotion(topic, { id, isForced });
    await this.#shards.promoteAll(topics());
    const positions = this.#bySource(topics(), (source, own) =>
      source.copyPositions(own, { requireStable: !isForced }),
    );
    if (!isForced) await positions;
    const why = await settlesWithin(clock, FORCED_WAIT_MS, positions).then(
      (isDone) => (isDone ? undefined : `they were not copied within ${FORCED_WAIT_MS} ms`),
      reasonOf,
    );
    if (why !== undefined)
      logger.warn({ why }, 'a forced promotion keeps the group positions that were copied earlier');
    for (const topic of topics()) {
      if (!(await mirrors.finishPromotion(topic))) throw new Error(`${topic.name} has new partitions`);
      logger.info({ topic: topic.name, isForced }, 'promoted a mirror');
    }
    return why;
  }

  async #bySource(topics: readonly Topic[], step: (source: Source, own: Topic[]) => Promise<void>): Promise<void> {
    const steps = [...Map.groupBy(topics, ({ mirror }) => mirror?.source ?? '')].map(async ([name, own]) => {
      const source = this.#sources.get(name);
      if (source === undefined) throw new Error(`the configuration lacks the source ${name}`);
      await step(source, own);
    });
    await Promise.all(steps);
  }

  /** Leaves a promotion to its command for one round. */
  async #resumeAll(): Promise<void> {
    const [begun, earlier] = [this.#begun(), this.#unfinished];
    this.#unfinished = new Set(begun.keys());
    const errors = new Map<string, string>();
    for (const [id, topics] of begun)
      if (earlier.has(id) && this.#commands === 0 && isResponsible(this.#context, topics))
        await this.#resume(id, topics).catch((error: unknown) => {
          errors.set(id, `the promotion is unfinished: ${reasonOf(error)}. Run robust-server mirror promote again`);
        });
    this.#reports.promotionErrors = errors;
  }

  async #resume(id: string, topics: readonly Topic[]): Promise<void> {
    // the missing topics were either never marked, or are finished, in which case no shard copies any more
    if (topics.length < Number.parseInt(id, 10))
      for (const topic of topics)
        if ((await this.#context.mirrors.promotedEnds(topic)).includes(undefined))
          throw new Error('it was interrupted before it had reached all of its topics');
    await this.#run(topics, id, false);
  }

  #begun(): Map<string, Topic[]> {
    return Map.groupBy([...this.#context.storage.topics()].filter(promotionOf), promotionOf);
  }
}

function promotionOf({ mirror }: Topic): string {
  return mirror?.promotion?.id ?? '';
}
