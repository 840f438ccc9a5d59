/**
 * A cluster keeps its rules in Meta, but a single node takes them from its configuration at each start, where it cannot
 * refuse them as a reload does. It therefore records the rules that it has run with. A topic that the new rules put at
 * risk keeps the settings concerned until the rules are corrected, the topic is altered, or an operator accepts them.
 * A cluster that is created from the node takes the holds over as rules.
 */
import { isDeepStrictEqual } from 'node:util';
import { META_LIMITS } from '../meta/port.ts';
import { type RowCodec, rowCodec } from '../meta/row.ts';
import { Loop } from '../runtime/async/loop.ts';
import { RobustError } from '../runtime/errors.ts';
import type { HeldSettings, PolicyWithHolds, TopicPolicy } from '../settings/policy.ts';
import { mergeOverrides, overridesOf, ruleOf } from '../settings/settings.ts';
import type { ShardEnvironment } from '../shard/environment.ts';
import { listOfTopics, settingsToHold, withEngines } from './policy-risks.ts';
import { type TopicTable, topicOf } from './table.ts';

/** Earlier releases ignore this row, and snapshots leave it out. */
const KEY = 'cluster/recent-rules';
const RETRY_MS = 60_000;

const codec: RowCodec<{ readonly policies: readonly TopicPolicy[] }> = rowCodec('Y', 1, ({ policies }) => {
  if (!Array.isArray(policies)) throw new Error('a field is missing');
  return { policies: policies as TopicPolicy[] }; // validated before they were written
});

type Environment = Pick<ShardEnvironment, 'meta' | 'engines' | 'clock' | 'random' | 'logger'>;

export class HeldRules {
  readonly #environment: Environment;
  readonly #table: TopicTable;
  readonly #saving: Loop;
  /** The earlier policies from which topics keep settings, oldest first. */
  #earlier: readonly TopicPolicy[];
  #stored: readonly TopicPolicy[];
  #held = new Map<string, HeldSettings>();
  #lastSave: Promise<void> = Promise.resolve();

  static async open(environment: Environment, table: TopicTable): Promise<HeldRules> {
    const found = await environment.meta.get(KEY);
    return new HeldRules(environment, table, found === undefined ? [] : codec.decode(found.value, KEY).policies);
  }

  private constructor(environment: Environment, table: TopicTable, stored: readonly TopicPolicy[]) {
    this.#environment = environment;
    this.#table = table;
    this.#earlier = stored;
    this.#stored = stored;
    const { clock, logger } = environment;
    // in the background, because a node must start even if its disk is full
    const round = (parts?: readonly string[]): Promise<void> =>
      this.save().catch((error: unknown) => {
        // only full rounds repeat, so an idle node holds no timer unless a save has failed
        if (parts !== undefined) this.#saving.run();
        throw error;
      });
    this.#saving = new Loop({ name: 'rules', intervalMs: RETRY_MS, clock, logger, round });
    // a new topic with the same name has no records to protect
    table.listen(({ type, topic }) => {
      if (type === 'deleted') this.#held.delete(topic.name);
    });
  }

  /** Returns the policy with the settings that topics would keep under it, and changes nothing. */
  preview(policy: TopicPolicy): PolicyWithHolds {
    return { ...policy, held: this.#holdsUnder(policy).held };
  }

  /** As {@link preview}. The caller puts the result into effect at once. */
  adopt(policy: TopicPolicy): PolicyWithHolds {
    const { held, needed } = this.#holdsUnder(policy);
    this.#held = held;
    this.#earlier = needed;
    queueMicrotask(() => this.#saving.runFor(KEY));
    return { ...policy, held };
  }

  /**
   * The first policy of a cluster: `policy`, preceded by a rule for each topic that keeps settings. Every release obeys
   * these rules, and replacing them with `policy` is refused as risky.
   * @throws RULES_RISK_DATA if they are too many to store
   */
  asRules(policy: TopicPolicy): TopicPolicy {
    const { held } = this.#holdsUnder(policy);
    if (held.size === 0) return policy;
    const kept = [...held].map(([name, settings]) => {
      const { overrides = {} } = ruleOf(name, this.#table.get(name)?.row.overrides ?? {}, policy.rules) ?? {};
      return { match: name, overrides: mergeOverrides(overrides, overridesOf(settings)) };
    });
    const first = { ...policy, rules: [...kept, ...policy.rules] };
    const risk = `the configured rules put records of these topics at risk: ${listOfTopics([...held.keys()])}`;
    if (Buffer.byteLength(JSON.stringify(first)) > META_LIMITS.bytes / 2)
      throw new RobustError('RULES_RISK_DATA', risk, {
        hint: 'Start with the previous rules. Then correct the new ones, or apply them with `cluster rules --apply --accept-data-loss`',
      });
    this.#environment.logger.warn({ code: 'RULES_HELD' }, `${risk}. The cluster has rules that keep their settings`);
    return first;
  }

  /** The next {@link adopt} holds nothing. */
  forget(): void {
    this.#earlier = [];
  }

  /** Records the policies in effect, if they have changed. */
  save(): Promise<void> {
    const write = async (): Promise<void> => {
      const { meta, random } = this.#environment;
      // round-trip through JSON, like the row from Meta
      const current: TopicPolicy = JSON.parse(JSON.stringify(plain(this.#table.policy)));
      const policies = [...this.#earlier, current];
      if (isDeepStrictEqual(policies, this.#stored)) return;
      await meta.commit({ id: random.uuid(), puts: [{ key: KEY, value: codec.encode({ policies }) }] });
      this.#stored = policies;
    };
    this.#lastSave = this.#lastSave.then(write, write);
    return this.#lastSave;
  }

  close(): Promise<void> {
    return this.#saving.stop();
  }

  #holdsUnder(policy: TopicPolicy): { held: Map<string, HeldSettings>; needed: TopicPolicy[] } {
    const { engines } = this.#environment;
    const to = plain(policy);
    const held = new Map<string, HeldSettings>();
    const needed = new Set<TopicPolicy>();
    // newest first: a topic keeps the value that it had last
    for (const from of this.#earlier.toReversed()) {
      if (JSON.stringify(from) === JSON.stringify(to)) continue;
      for (const row of this.#table.rows()) {
        const before = held.get(row.name) ?? new Map<string, unknown>();
        const after = topicOf(row, { ...withEngines(to, engines), held });
        const settings = settingsToHold(topicOf(row, withEngines(from, engines)), after, engines);
        if (settings.size === 0) continue;
        held.set(row.name, new Map([...before, ...settings]));
        needed.add(from);
      }
    }
    return { held, needed: [...needed].reverse() };
  }
}

function plain({ rules, defaults, autoCreate }: TopicPolicy): TopicPolicy {
  return { rules, defaults, autoCreate };
}
