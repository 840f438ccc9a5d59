import { checkEnginesEverywhere } from './cluster/engines-everywhere.ts';
import { featuresOfSettings } from './cluster/features.ts';
import type { SharedPolicy } from './cluster/shared-policy.ts';
import { requireFeature } from './cluster/used-features.ts';
import type { ShardEnvironment } from './shard/environment.ts';
import type { PolicyOptions } from './storage-interface.ts';
import { exceededLimitWarnings, storedBatchWarnings } from './topics/batch-limits.ts';
import { checkPolicy } from './topics/check-policy.ts';
import { HeldRules } from './topics/held-rules.ts';
import { policyFor, type TopicPolicy } from './topics/policy.ts';
import { listOfTopics, refuseRiskyPolicy } from './topics/policy-risks.ts';
import { settingsOfPolicy } from './topics/settings.ts';
import type { TopicRow, TopicTable } from './topics/table.ts';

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
    for (const { code, detail } of this.heldRules.warnings()) this.#environment.logger.warn({ code }, detail);
  }

  async acceptHeldRules(): Promise<void> {
    this.heldRules?.forget();
    this.apply(this.#table.policy);
    await this.heldRules?.save();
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

  #refuseRiskyPolicy(rows: Iterable<TopicRow>, policy: TopicPolicy): void {
    const to = this.heldRules?.preview(policy) ?? policy;
    refuseRiskyPolicy(rows, { from: this.#table.policy, to }, this.#environment.engines);
  }

  apply(policy: TopicPolicy): void {
    const { engines, logger } = this.#environment;
    const limitOf = (instance: string): number | undefined => engines.get(instance)?.capabilities.maxBatchBytes;
    const topicsByWarning = new Map<string, string[]>();
    for (const change of this.#table.setPolicy(policyFor(this.heldRules?.adopt(policy) ?? policy, engines)))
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
