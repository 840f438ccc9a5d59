import { AmqpError } from '../../errors.ts';
import type { FieldTable } from '../../model/message.ts';
import type { PolicyEntry } from '../entries.ts';
import { loadTable } from '../fields.ts';
import { conflictingKeys, type TargetType } from './definition.ts';
import { compilePattern, type NamePattern } from './pattern.ts';

export interface KnownPolicy extends Omit<PolicyEntry, 'definition'> {
  readonly definition: FieldTable;
  readonly compiled: NamePattern;
  /** The version of the set that added it. */
  readonly version: number;
}

/** The policy that applies to a name, if any, as of a version of the set. */
export interface Match {
  readonly policy: KnownPolicy | undefined;
  /** The matching policies of higher rank that have keys for another type of queue. */
  readonly skipped: readonly KnownPolicy[];
  readonly version: number;
}

export const NO_MATCH: Match = { policy: undefined, skipped: [], version: 0 };

/** The values of `apply-to`. */
export const APPLY_TO: ReadonlyMap<string, readonly TargetType[]> = new Map<string, readonly TargetType[]>([
  ['all', ['exchange', 'classic', 'quorum', 'stream']],
  ['exchanges', ['exchange']],
  ['queues', ['classic', 'quorum', 'stream']],
  ['classic_queues', ['classic']],
  ['quorum_queues', ['quorum']],
  ['streams', ['stream']],
]);

/** These two bound the time that it takes to find the policy of a new name. */
const MAX_POLICIES = 1000;
const MAX_TOTAL_COST = 10_000;

/** The policies, or the operator policies, of one virtual host. */
export class PolicySet {
  /** Highest priority first. Names break ties, so that all nodes choose the same policy. */
  #ranked: KnownPolicy[] = [];
  #version = 0;

  get all(): readonly KnownPolicy[] {
    return this.#ranked;
  }

  get(name: string): KnownPolicy | undefined {
    return this.#ranked.find((policy) => policy.name === name);
  }

  /** Checks that the policy may be added, or replace the one of its name. @throws PRECONDITION_FAILED */
  checkLimits({ name, pattern }: PolicyEntry): void {
    const others = this.#ranked.filter((policy) => policy.name !== name);
    if (others.length >= MAX_POLICIES)
      throw new AmqpError('PRECONDITION_FAILED', `a vhost may have at most ${MAX_POLICIES} policies; delete some`);
    if (others.reduce((sum, { compiled }) => sum + compiled.cost, compilePattern(pattern).cost) > MAX_TOTAL_COST)
      throw new AmqpError('PRECONDITION_FAILED', "the vhost's patterns are too complex in total; simplify some");
  }

  add(entry: PolicyEntry): void {
    const policy = {
      ...entry,
      definition: loadTable(entry.definition),
      compiled: compilePattern(entry.pattern),
      version: ++this.#version,
    };
    this.#ranked = [...this.#ranked, policy].sort((a, b) => b.priority - a.priority || (a.name < b.name ? -1 : 1));
  }

  delete(name: string): void {
    this.#ranked = this.#ranked.filter((policy) => policy.name !== name);
  }

  /** A copy in which the policy of this name is replaced by `entry`, or deleted. */
  with(name: string, entry: PolicyEntry | undefined): PolicySet {
    const copy = new PolicySet();
    copy.#ranked = this.#ranked;
    copy.#version = this.#version;
    copy.delete(name);
    if (entry !== undefined) copy.add(entry);
    return copy;
  }

  /** `before` is an earlier result for the same name. The policies that it has ruled out are not tried again. */
  match(name: string, type: TargetType, before: Match = NO_MATCH): Match {
    const checked = before.policy === undefined || this.#ranked.includes(before.policy) ? before.version : 0;
    const matches = (policy: KnownPolicy): boolean =>
      policy === before.policy ||
      before.skipped.includes(policy) ||
      (policy.version > checked && APPLY_TO.get(policy.applyTo)?.includes(type) === true && policy.compiled.test(name));
    const skipped: KnownPolicy[] = [];
    for (const policy of this.#ranked) {
      if (!matches(policy)) continue;
      if (conflictingKeys(policy.definition, type).length === 0) return { policy, skipped, version: this.#version };
      skipped.push(policy);
    }
    return this.#ranked.length === 0 ? NO_MATCH : { policy: undefined, skipped, version: this.#version };
  }
}
