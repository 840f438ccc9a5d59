import type { StorageAdapter } from '../adapter.ts';
import type { SharedPolicy } from '../cluster/shared-policy.ts';
import type { Notice, StorageProblem } from '../engine/status.ts';
import { checkEnginesEverywhere } from '../membership/engines-everywhere.ts';
import { featuresOfSettings } from '../membership/features.ts';
import { requireFeature } from '../membership/used-features.ts';
import { HELD_ORIGIN, type PolicyWithHolds, type TopicPolicy } from '../settings/policy.ts';
import { queueOfSeparateTopic, RULES_ACCEPTED_ANNOTATION } from '../settings/separate-queues.ts';
import { settingsOfPolicy } from '../settings/settings.ts';
import type { ShardEnvironment } from '../shard/environment.ts';
import { exceededLimitWarnings, storedBatchWarnings } from '../topics/batch-limits.ts';
import { checkPolicy } from '../topics/check-policy.ts';
import { HeldRules } from '../topics/held-rules.ts';
import { listOfTopics, refuseRiskyPolicy, withEngines } from '../topics/policy-risks.ts';
import { separateQueueWarnings } from '../topics/separate-queue-warnings.ts';
import type { TopicRow, TopicTable } from '../topics/table.ts';
import type { PolicyOptions } from './interface.ts';

/** Checks and applies a node's topic rules and defaults. `shared` is the cluster's policy, if there is a cluster. */
export class StoragePolicy {
  heldRules: HeldRules | undefined;
  readonly #environment: ShardEnvironment;
  readonly #table: TopicTable;
  readonly #onApplied: () => void;

  constructor(environment: ShardEnvironment, table: TopicTable, onApplied: () => void) {
    this.#environment = environment;
    this.#table = table;
    this.#onApplied = onApplied;
  }

  /** Must run before any shard opens. */
  async holdRiskyRules(): Promise<void> {
    this.heldRules = await HeldRules.open(this.#environment, this.#table);
    this.#table.setPolicy(this.heldRules.adopt(this.#table.policy));
  }

  async acceptHeldRules(storage: Pick<StorageAdapter, 'alterTopic'>): Promise<void> {
    this.heldRules?.forget();
    this.apply(this.#table.policy);
    await this.heldRules?.save();
    for (const [name] of this.#heldPaths()) {
      const annotations = { [RULES_ACCEPTED_ANNOTATION]: queueOfSeparateTopic(name) === undefined ? null : 'true' };
      await storage.alterTopic(name, { annotations }, { allowWeakerDurability: true });
    }
  }

  notices(): Notice[] {
    return separateQueueWarnings(this.#table, this.#environment.cluster);
  }

  warnings(): StorageProblem[] {
    const topics = this.#heldPaths().map(([name, paths]) => `${name} (${paths.join(', ')})`);
    if (topics.length === 0) return [];
    const detail = `the configured rules put records at risk, so these topics keep their previous settings: ${listOfTopics(topics)}. Correct the rules, or accept them: robust-server cluster rules --apply --accept-data-loss`;
    return [{ code: 'RULES_HELD', where: 'topic rules', detail }];
  }

  set(policy: TopicPolicy, shared: SharedPolicy | undefined, { protectData = false }: PolicyOptions = {}): void {
    checkPolicy(policy, { engines: this.#environment.engines });
    if (protectData && shared === undefined) this.#refuseRiskyPolicy(this.#table.rows(), policy);
    if (shared === undefined) this.apply(policy);
    else shared.warnIfDifferent(policy);
  }

  async share(
    policy: TopicPolicy,
    shared: SharedPolicy | undefined,
    { protectData = false }: PolicyOptions = {},
  ): Promise<void> {
    checkPolicy(policy, this.#environment);
    for (const [, settings] of settingsOfPolicy(policy)) checkEnginesEverywhere(settings, this.#environment.cluster);
    if (protectData) this.#refuseRiskyPolicy(await this.#table.currentRows(), policy);
    for (const feature of settingsOfPolicy(policy).flatMap(([, settings]) => featuresOfSettings(settings)))
      await requireFeature(this.#environment, feature);
    if (shared === undefined) this.apply(policy);
    else await shared.set(policy);
  }

  #heldPaths(): (readonly [topic: string, paths: string[]])[] {
    const { held }: PolicyWithHolds = this.#table.policy;
    return [...this.#table.rows()].flatMap(({ name }) => {
      if (!held?.has(name) && queueOfSeparateTopic(name) === undefined) return [];
      const origins = this.#table.get(name)?.topic.origins ?? {};
      const paths = Object.keys(origins).filter((path) => origins[path] === HELD_ORIGIN);
      return paths.length === 0 ? [] : [[name, paths] as const];
    });
  }

  #refuseRiskyPolicy(rows: Iterable<TopicRow>, policy: TopicPolicy): void {
    const to = this.heldRules?.preview(policy) ?? policy;
    refuseRiskyPolicy(rows, { from: this.#table.policy, to }, this.#environment.engines);
  }

  apply(policy: TopicPolicy): void {
    const { engines, logger } = this.#environment;
    const limitOf = (instance: string): number | undefined => engines.get(instance)?.capabilities.maxBatchBytes;
    const topicsByWarning = new Map<string, string[]>();
    for (const change of this.#table.setPolicy(withEngines(this.heldRules?.adopt(policy) ?? policy, engines)))
      for (const warning of [
        ...storedBatchWarnings(change, limitOf),
        ...exceededLimitWarnings(change.after, limitOf),
      ]) {
        const names = topicsByWarning.get(warning) ?? [];
        names.push(change.after.name);
        topicsByWarning.set(warning, names);
      }
    for (const [warning, names] of topicsByWarning) logger.warn({ topics: listOfTopics(names) }, warning);
    this.#onApplied();
  }
}
