/**
 * A cluster keeps its rules in Meta, but a single node takes them from its configuration at each start. It records the
 * rules that it runs with, so that the next start can refuse new ones as a reload does.
 */
import { isDeepStrictEqual } from 'node:util';
import { headCodec, headKey, isUnsealed } from '../chain/chain.ts';
import { readChains, readHeads } from '../chain/read-chains.ts';
import { type RowCodec, rowCodec } from '../meta/row.ts';
import { Loop } from '../runtime/async/loop.ts';
import type { TopicPolicy } from '../settings/policy.ts';
import type { ShardEnvironment } from '../shard/environment.ts';
import type { Topic } from '../topic.ts';
import { listOfTopics, type PolicyRisk, policyRisks, refuseRisks } from './policy-risks.ts';
import type { TopicTable } from './table.ts';

/** Snapshots leave this row out. */
const KEY = 'cluster/recent-rules';
const RETRY_MS = 60_000;
const START_HINT =
  'Correct the rules, or start with the previous ones and change these topics with `robust-server topic alter`. `robust-server start --accept-data-loss` applies the rules as they are';

/** Releases up to 0.1.3 list several policies while topics keep settings from the earlier ones. */
const codec: RowCodec<{ readonly policies: readonly TopicPolicy[] }> = rowCodec('Y', 1, ({ policies }) => {
  if (!Array.isArray(policies)) throw new Error('a field is missing');
  return { policies: policies as TopicPolicy[] }; // validated before they were written
});

type Environment = Pick<ShardEnvironment, 'meta' | 'engines' | 'clock' | 'random' | 'logger'>;

/**
 * An empty topic has nothing to lose, since no client can write before the start.
 * @throws TOPIC_PROTECTED, RULES_RISK_DATA if the table's policy puts records at risk, compared with the node's last
 */
export async function refuseRiskyStart(
  environment: Environment,
  table: TopicTable,
  acceptsLoss: boolean,
): Promise<void> {
  const { engines, logger } = environment;
  for (const from of await recordedPolicies(environment)) {
    const risks = policyRisks(table.rows(), { from, to: table.policy }, engines, acceptsLoss);
    const withRecords: PolicyRisk[] = [];
    for (const risk of risks) if (await mayHaveRecords(environment, risk.topic)) withRecords.push(risk);
    refuseRisks(withRecords, START_HINT);
    if (risks.length > 0)
      logger.warn(
        { topics: listOfTopics(risks.map(({ text }) => text)) },
        'the new rules protect the future records of empty topics less than the previous rules did',
      );
  }
}

export class RecordedRules {
  readonly #environment: Environment;
  readonly #table: TopicTable;
  readonly #saving: Loop;

  constructor(environment: Environment, table: TopicTable) {
    this.#environment = environment;
    this.#table = table;
    const { clock, logger } = environment;
    const round = (parts?: readonly string[]): Promise<void> =>
      this.#save().catch((error: unknown) => {
        // only full rounds repeat, so an idle node holds no timer unless a save has failed
        if (parts !== undefined) this.#saving.run();
        throw error;
      });
    this.#saving = new Loop({ name: 'rules', intervalMs: RETRY_MS, clock, logger, round });
  }

  /** Records the table's policy in the background, because a node must start even if its disk is full. */
  update(): void {
    this.#saving.runFor(KEY);
  }

  close(): Promise<void> {
    return this.#saving.stop();
  }

  async #save(): Promise<void> {
    const { meta, random } = this.#environment;
    const { rules, defaults, autoCreate } = this.#table.policy;
    // round-trip through JSON, like the row from Meta
    const policies: TopicPolicy[] = JSON.parse(JSON.stringify([{ rules, defaults, autoCreate }]));
    if (isDeepStrictEqual(policies, await recordedPolicies(this.#environment))) return;
    await meta.commit({ id: random.uuid(), puts: [{ key: KEY, value: codec.encode({ policies }) }] });
  }
}

/** After a crash, only its recovery can tell whether an open segment has records. */
async function mayHaveRecords({ meta }: Environment, topic: Topic): Promise<boolean> {
  const indexes = Array.from({ length: topic.shards }, (_, index) => index);
  const heads = await readHeads(meta, topic, indexes);
  return [...(await readChains(meta, topic, indexes))].some(([index, rows]) => {
    const head = heads.get(headKey(topic.id, index));
    const logStart = head === undefined ? 0 : headCodec.decode(head.value, head.key).logStart;
    return rows.some((row) => isUnsealed(row) || (row.state === 'SEALED' && row.bytes > 0 && row.end > logStart));
  });
}

export async function recordedPolicies({ meta }: Pick<Environment, 'meta'>): Promise<readonly TopicPolicy[]> {
  const found = await meta.get(KEY);
  return found === undefined ? [] : codec.decode(found.value, KEY).policies;
}
