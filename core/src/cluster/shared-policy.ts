/**
 * The topic rules and defaults that all nodes share. The first node's configuration sets them, and an operator can
 * change them for the whole cluster.
 */
import { isDeepStrictEqual } from 'node:util';
import { FollowedRows } from '../meta/followed-rows.ts';
import type { Meta } from '../meta/port.ts';
import { type RowCodec, rowCodec } from '../meta/row.ts';
import type { Clock, Logger, Random } from '../runtime/world.ts';
import type { TopicPolicy } from '../settings/policy.ts';

type StoredPolicy = Pick<TopicPolicy, 'rules' | 'defaults' | 'autoCreate'>;

const policyCodec: RowCodec<StoredPolicy> = rowCodec('P', 1, (json) => {
  const { rules, defaults, autoCreate } = json;
  if (!Array.isArray(rules) || typeof defaults !== 'object' || typeof autoCreate !== 'boolean')
    throw new Error('a field is missing');
  return json as unknown as StoredPolicy; // validated before it was written
});

const PREFIX = 'config/';
const KEY = 'topics';

export class SharedPolicy {
  readonly #rows: FollowedRows<StoredPolicy>;
  readonly #logger: Logger;
  /** The policy in this node's configuration. */
  #own: StoredPolicy;

  private constructor(rows: FollowedRows<StoredPolicy>, logger: Logger, own: TopicPolicy) {
    this.#rows = rows;
    this.#own = toStoredPolicy(own);
    this.#logger = logger;
  }

  /**
   * `changed` is called with the cluster's policy, immediately and after every change. `first` supplies that policy if
   * the cluster has none yet.
   */
  static async open(
    options: { readonly meta: Meta; readonly clock: Clock; readonly random: Random; readonly logger: Logger },
    own: TopicPolicy,
    changed: (policy: TopicPolicy) => void,
    first: () => Promise<TopicPolicy>,
  ): Promise<SharedPolicy> {
    const rows = await FollowedRows.open({
      ...options,
      prefix: PREFIX,
      codec: policyCodec,
      took: (_key, known) => {
        if (known !== undefined) changed(known.row);
      },
    });
    const shared = new SharedPolicy(rows, options.logger, own);
    try {
      const policy = rows.get(KEY) === undefined ? await first() : undefined;
      if (policy !== undefined) await rows.change(KEY, (row) => row ?? toStoredPolicy(policy));
    } catch (error) {
      void rows.close();
      throw error;
    }
    shared.warnIfDifferent(own);
    return shared;
  }

  /** Logs a warning if this node's configured rules differ from the cluster's. */
  warnIfDifferent(own: TopicPolicy): void {
    this.#own = toStoredPolicy(own);
    if (this.isDifferent)
      this.#logger.warn(
        {},
        "topics follow the cluster's rules, which are not those in this node's configuration: `robust-server cluster rules` shows them",
      );
  }

  get isDifferent(): boolean {
    // round-trip through JSON, like the rows from Meta
    return !isDeepStrictEqual(JSON.parse(JSON.stringify(this.#own)), this.#rows.get(KEY));
  }

  /** The policy in this node's configuration. */
  get own(): TopicPolicy {
    return this.#own;
  }

  get(): TopicPolicy | undefined {
    return this.#rows.get(KEY);
  }

  /** Replaces the policy for all nodes. */
  async set(policy: TopicPolicy): Promise<void> {
    await this.#rows.change(KEY, () => toStoredPolicy(policy));
  }

  close(): Promise<void> {
    return this.#rows.close();
  }
}

/** The cluster's policy, if it has one yet. */
export async function sharedPolicyIn(meta: Meta): Promise<TopicPolicy | undefined> {
  const found = await meta.get(PREFIX + KEY);
  return found && policyCodec.decode(found.value, found.key);
}

function toStoredPolicy({ rules, defaults, autoCreate }: TopicPolicy): StoredPolicy {
  return { rules, defaults, autoCreate };
}
