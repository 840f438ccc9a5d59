import type { SharedPolicy } from '../cluster/shared-policy.ts';
import { checkEnginesEverywhere } from '../membership/engines-everywhere.ts';
import { policyFor, type TopicPolicy } from '../settings/policy.ts';
import { settingsOfPolicy } from '../settings/settings.ts';
import type { ShardEnvironment } from '../shard/environment.ts';
import { exceededLimitWarnings, storedBatchWarnings } from '../topics/batch-limits.ts';
import { checkPolicy } from '../topics/check-policy.ts';
import { listOfTopics, policyRisks, refuseRisks } from '../topics/policy-risks.ts';
import { checkProtectionFormat } from '../topics/protection.ts';
import { RecordedRules } from '../topics/recorded-rules.ts';
import type { TopicRow, TopicTable } from '../topics/table.ts';
import type { PolicyOptions } from './interface.ts';

/** Checks and applies a node's topic rules and defaults. `shared` is the cluster's policy, if there is a cluster. */
export class StoragePolicy {
  readonly #environment: ShardEnvironment;
  readonly #table: TopicTable;
  readonly #onApplied: () => void;
  #recorded: RecordedRules | undefined;

  constructor(environment: ShardEnvironment, table: TopicTable, onApplied: () => void) {
    this.#environment = environment;
    this.#table = table;
    this.#onApplied = onApplied;
  }

  /** Outside a cluster: records this policy and each later one, for the check at the next start. */
  record(): void {
    this.#recorded = new RecordedRules(this.#environment, this.#table);
    this.#recorded.update();
  }

  close(): Promise<void> | undefined {
    return this.#recorded?.close();
  }

  set(policy: TopicPolicy, shared: SharedPolicy | undefined, { protectData = false }: PolicyOptions = {}): void {
    checkPolicy(policy, { engines: this.#environment.engines });
    if (shared === undefined) this.#refuseRiskyPolicy(this.#table.rows(), policy, protectData);
    if (shared === undefined) this.apply(policy);
    else shared.warnIfDifferent(policy);
  }

  async share(
    policy: TopicPolicy,
    shared: SharedPolicy | undefined,
    { protectData = false }: PolicyOptions = {},
  ): Promise<void> {
    checkPolicy(policy, this.#environment);
    for (const [, settings] of settingsOfPolicy(policy)) {
      checkEnginesEverywhere(settings, this.#environment.cluster);
      checkProtectionFormat(settings, this.#environment);
    }
    this.#refuseRiskyPolicy(await this.#table.currentRows(), policy, protectData);
    if (shared === undefined) this.apply(policy);
    else await shared.set(policy);
  }

  #refuseRiskyPolicy(rows: Iterable<TopicRow>, to: TopicPolicy, protectData: boolean): void {
    refuseRisks(policyRisks(rows, { from: this.#table.policy, to }, this.#environment.engines, !protectData));
  }

  apply(policy: TopicPolicy): void {
    const { engines, logger } = this.#environment;
    const limitOf = (instance: string): number | undefined => engines.get(instance)?.capabilities.maxBatchBytes;
    const topicsByWarning = new Map<string, string[]>();
    for (const change of this.#table.setPolicy(policyFor(policy, engines)))
      for (const warning of [
        ...storedBatchWarnings(change, limitOf),
        ...exceededLimitWarnings(change.after, limitOf),
      ]) {
        const names = topicsByWarning.get(warning) ?? [];
        names.push(change.after.name);
        topicsByWarning.set(warning, names);
      }
    for (const [warning, names] of topicsByWarning) logger.warn({ topics: listOfTopics(names) }, warning);
    this.#recorded?.update();
    this.#onApplied();
  }
}
