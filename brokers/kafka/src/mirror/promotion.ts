import { isStorageError, type Topic } from '@robustmq/core';
import { Loop } from '@robustmq/core/internal/runtime';
import { abortedTransactions } from './compare/aborted-transactions.ts';
import type { Comparer } from './compare/comparer.ts';
import { byName, isResponsible, type MirrorContext, mirroredTopic, stillMirrored } from './context.ts';
import { notReady, reasonOf } from './errors.ts';
import { type Finding, isProblem } from './findings.ts';
import type { Reports } from './reports.ts';
import { ShardPromotion } from './shard-promotion.ts';
import type { Source } from './source.ts';
import type { PromoteOptions, PromotionResult } from './status.ts';

const RESUME_INTERVAL_MS = 5000;
const MAX_REASONS = 10;
const HOW_TO_BEGIN = 'Correct this and repeat the command, or add --force to give it up. --dry-run shows all checks';
const HOW_TO_FINISH =
  'Run robust-server mirror promote again. If the source has been written since, add --force, and then fetch those records with mirror copy-late';

/**
 * Makes mirrors writable. Any node can run the steps, also at the same time as another, and one node repeats them after
 * a crash. No topic takes writes before every shard of the topics that are promoted with it has stopped copying.
 */
export class Promotion {
  readonly #context: MirrorContext;
  readonly #comparer: Comparer;
  readonly #reports: Reports;
  readonly #shards: ShardPromotion;
  readonly #loop: Loop;
  /** The ids of the promotions that were unfinished in the last round. */
  #unfinished = new Set<string>();
  #commands = 0;

  constructor(context: MirrorContext, sources: ReadonlyMap<string, Source>, reports: Reports, comparer: Comparer) {
    this.#context = context;
    this.#comparer = comparer;
    this.#reports = reports;
    this.#shards = new ShardPromotion(context);
    const intervalMs = Math.min(
      RESUME_INTERVAL_MS,
      ...[...sources.values()].map((one) => one.config.refreshIntervalMs),
    );
    this.#loop = new Loop({ ...context, name: 'mirror promotions', intervalMs, round: () => this.#resumeAll() });
    this.#loop.start(0);
  }

  async promote(options: PromoteOptions): Promise<PromotionResult> {
    const { storage } = this.#context;
    const named = (): Topic[] =>
      options.topics === undefined
        ? [...storage.topics()]
            .filter(
              ({ name, mirror, promoted }) =>
                (mirror ?? promoted)?.source === options.source && options.isAllowed?.(name) !== false,
            )
            .sort(byName)
        : [...new Set(options.topics)].map((name) => mirroredTopic(this.#context, name));
    const begun = this.#begun();
    const related = [...new Set(named().map(promotionOf))].flatMap((id) => begun.get(id) ?? []);
    const wanted = stillMirrored(this.#context, [...new Set([...named(), ...related])]);
    const force = options.force === true || (wanted.length > 0 && wanted.every(isForced));
    // an earlier command's force does not extend to new topics of the source
    const isWholeSource = options.topics === undefined && (options.force === true || !force);
    let findings: Finding[] = [];
    this.#commands++;
    try {
      if (isWholeSource || wanted.length > 0)
        findings = await this.#run({
          ...options,
          force,
          topics: isWholeSource ? undefined : wanted.map(({ name }) => name),
        });
    } catch (error) {
      if (isStorageError(error, 'TOPIC_UNKNOWN')) throw error;
      const left = stillMirrored(this.#context, wanted);
      const hint = force ? 'Repeat the command' : left.some(promotionOf) ? HOW_TO_FINISH : HOW_TO_BEGIN;
      // another node may have finished meanwhile
      if (wanted.length === 0 || left.length > 0) throw notReady(reasonOf(error), hint);
    } finally {
      this.#commands--;
    }
    // also for topics that are promoted already, since an interrupted command has shown nothing
    const aborted = force ? await abortedTransactions(this.#context, named()).catch(notListed) : [];
    const givenUp = findings.filter(isProblem).concat(aborted);
    const groupsError = givenUp.find(({ check }) => check === 'positions')?.message;
    const topics = named().map(({ name, promoted }) => {
      if (promoted === undefined) throw notReady(`${name} became a mirror during the promotion`, 'Repeat the command');
      return { topic: name, ends: promoted.ends, groupsError };
    });
    if (topics.length === 0)
      throw notReady(`there is no mirror to promote. ${reasonsOf(givenUp)}`, 'See robust-server mirror status');
    return { topics, givenUp, unchecked: findings.filter(({ isUnchecked }) => isUnchecked) };
  }

  close(): void {
    this.#shards.close();
    void this.#loop.stop();
  }

  /** @returns what a forced promotion has given up, and the notes of the checks */
  async #run(options: PromoteOptions, resumedId?: string): Promise<Finding[]> {
    const { mirrors, random, logger, signal } = this.#context;
    const { force = false } = options;
    const problemsIn = (compared: readonly { readonly findings: readonly Finding[] }[], state = ''): Finding[] => {
      const problems = compared.flatMap(({ findings }) => findings.filter(isProblem));
      if (!force && problems.length > 0) throw new Error(state + reasonsOf(problems));
      return problems;
    };
    const compared = await this.#comparer.compare(options, force ? 'force' : 'promote');
    const before = problemsIn(compared);
    const notes = compared.flatMap(({ findings }) => findings.filter((one) => !isProblem(one)));
    const wanted = compared.flatMap(({ mirrors }) => mirrors);
    const topics = (): Topic[] => {
      signal.throwIfAborted();
      return stillMirrored(this.#context, wanted);
    };
    options.signal?.throwIfAborted();
    if (wanted.some(({ name }) => options.isAllowed?.(name) === false))
      throw new Error('you may no longer alter all topics');
    for (const one of compared) if (!one.mirrors.every(promotionOf)) await this.#context.beforePromotion?.(one.name);
    // topics are marked one by one, so the id says how many belong together
    const id = resumedId ?? `${wanted.length}/${random.uuid()}`;
    for (const topic of topics()) await mirrors.beginPromotion(topic, { id, isForced: force });
    await this.#shards.promoteAll(topics());
    const after = problemsIn(
      await Promise.all(compared.map((one) => one.compareClosed())),
      'copying has ended, but the topics take no writes yet. ',
    );
    const queueStarts = new Map(compared.flatMap((one) => [...one.queueStarts]));
    for (const topic of topics()) {
      if (!(await mirrors.finishPromotion(topic, queueStarts.get(topic.id))))
        throw new Error(`${topic.name} has new partitions`);
      logger.info({ topic: topic.name, isForced: force }, 'promoted a mirror');
    }
    const givenUp = [...before, ...after];
    if (givenUp.length > 0) logger.warn({ givenUp: reasonsOf(givenUp) }, 'a promotion was forced');
    return [...givenUp, ...notes];
  }

  /** Leaves a promotion to its command for one round. */
  async #resumeAll(): Promise<void> {
    const [begun, earlier] = [this.#begun(), this.#unfinished];
    this.#unfinished = new Set(begun.keys());
    const errors = new Map<string, string>();
    for (const [id, topics] of begun)
      if (earlier.has(id) && this.#commands === 0 && isResponsible(this.#context, topics))
        await this.#resume(id, topics).catch((error: unknown) => {
          errors.set(id, `the promotion is unfinished: ${reasonOf(error)}. ${HOW_TO_FINISH}`);
        });
    this.#reports.promotionErrors = errors;
  }

  async #resume(id: string, topics: readonly Topic[]): Promise<void> {
    // the missing topics were either never marked, or are finished, in which case no shard copies any more
    if (topics.length < Number.parseInt(id, 10))
      for (const topic of topics)
        if ((await this.#context.mirrors.promotedEnds(topic)).includes(undefined))
          throw new Error('it was interrupted before it had reached all of its topics');
    await this.#run(
      { topics: topics.map(({ name }) => name), force: topics.every(isForced), censor: withoutNames },
      id,
    );
  }

  #begun(): Map<string, Topic[]> {
    return Map.groupBy([...this.#context.storage.topics()].filter(promotionOf), promotionOf);
  }
}

function promotionOf({ mirror }: Topic): string {
  return mirror?.promotion?.id ?? '';
}

function notListed(error: unknown): Finding {
  return {
    check: 'transactions',
    kind: 'unknown',
    message: `the aborted transactions cannot be listed: ${reasonOf(error)}`,
  };
}

function isForced({ mirror }: Topic): boolean {
  return mirror?.promotion?.isForced === true;
}

function reasonsOf(problems: readonly Finding[]): string {
  const reasons = problems
    .slice(0, MAX_REASONS)
    .map(({ topic, message }) => (topic ? `${topic}: ${message}` : message));
  return [...reasons, ...(problems.length > MAX_REASONS ? [`and ${problems.length - MAX_REASONS} more`] : [])].join(
    '; ',
  );
}

/** For the status, which users read who may not see every group and subject. */
function withoutNames(finding: Finding): Finding {
  return (finding.group ?? finding.subject) ? { ...finding, message: `the check of ${finding.check} fails` } : finding;
}
