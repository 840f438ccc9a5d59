/**
 * Decides what a node does next with the periods of its mappings (docs/decisions/115-changed-mappings.md). It does no
 * I/O: history.ts performs each step, and asks again with the rows and outcomes that result.
 */
import { isSame, type PeriodRow, type Rules, topicsOf } from './period-rows.ts';

export interface StoredPeriod {
  readonly number: number;
  readonly row: PeriodRow;
  /** A write of the row is guarded by this revision. It is 0 for a row that does not exist yet. */
  readonly revision: number;
}

export interface PeriodStep {
  /**
   * - `write` stores the row, and tells the other nodes. From then on they store each message's name with it.
   * - `start` records where the topics end before the period's first message.
   * - `ask` asks every other node for its rules. It is refused if one has those of the period.
   * - `unname` keeps the topics that only this period maps from taking the MQTT name of their spelling.
   * - `end` records where the topics end after the period's last message.
   * - `delete` removes the row. It is refused while a record of the period is left.
   */
  readonly type: 'write' | 'start' | 'ask' | 'unname' | 'end' | 'delete';
  readonly period: StoredPeriod;
  /** The key of the step's outcome. */
  readonly id: string;
}

export type Outcome = 'done' | 'refused' | 'failed';

export interface NodeState {
  readonly rules: Rules;
  /** The ids of the rules' topics that exist, by name. */
  readonly topicIds: ReadonlyMap<string, string>;
  /** The node stores no messages yet. */
  readonly isStarting: boolean;
  readonly isInCluster: boolean;
  /** Of the steps in this round. A step whose commit met a changed row has none. */
  readonly outcomes: ReadonlyMap<string, Outcome>;
}

/**
 * @param periods in the order of their numbers
 * @returns undefined when the round is over
 */
export function nextStep(periods: readonly StoredPeriod[], node: NodeState): PeriodStep | undefined {
  const own = periods.findLast((period) => isOpenWith(period, node.rules));
  return joining(periods, own, node) ?? retiring(periods, own, node);
}

/** Gives the node's rules an open period that has its starts, and that no ended period follows. */
function joining(
  periods: readonly StoredPeriod[],
  own: StoredPeriod | undefined,
  node: NodeState,
): PeriodStep | undefined {
  if (periods.length === 0 && node.isStarting) return write({ number: 1, row: firstRow(node), revision: 0 });
  // after a change was taken back, the rules get a new period, since their messages follow those of the ended one
  if (own === undefined || periods.some(({ number, row }) => number > own.number && row.ends !== undefined)) {
    const number = (periods.at(-1)?.number ?? 0) + 1;
    const row = { ...node.rules, olderTopics: olderTopics(periods, node) };
    // the node has stored messages outside any period, so the new one must not start after them
    const hasStored = own === undefined && !node.isStarting;
    return write({ number, row: hasStored ? { ...row, starts: null } : row, revision: 0 });
  }
  const needsStarts = own.row.starts === undefined;
  // the new revision makes a node that is about to end the period ask again
  const needsWrite = needsStarts || (node.isStarting && node.isInCluster);
  if (needsWrite && !node.outcomes.has(write(own).id)) return write(own);
  return needsStarts ? step('start', own) : undefined;
}

/** Ends the other periods, and deletes those that have ended. A starting node does only what its messages need. */
function retiring(
  periods: readonly StoredPeriod[],
  own: StoredPeriod | undefined,
  { rules, isStarting, outcomes }: NodeState,
): PeriodStep | undefined {
  const stepsOf = (period: StoredPeriod): PeriodStep[] => {
    if (period.row.ends !== undefined) return isStarting ? [] : [step('delete', period)];
    if (isSame(period.row, rules)) return isStarting || period === own ? [] : [step('end', period)];
    if (isStarting) return [step('unname', period)];
    // in this order, because a topic may be created for as long as a node has the rules
    const checks = [step('ask', period), step('unname', period)];
    return checks.every(({ id }) => outcomes.get(id) === 'done') ? [step('end', period)] : checks;
  };
  const due = periods.flatMap(stepsOf).filter(({ id }) => !outcomes.has(id));
  // a period that ends may give this node's rules a new one, which then needs the row of the ended one
  return due.find(({ type }) => type !== 'delete') ?? due[0];
}

/**
 * Messages can be older than the first row, so it starts at offset 0 of every topic. A rule whose topic does not exist
 * has stored none of them.
 */
function firstRow({ rules: { catchAll, rules }, topicIds }: NodeState): PeriodRow {
  const used = topicIds.has(catchAll) ? rules.filter(({ topic }) => topicIds.has(topic)) : rules;
  return { catchAll, rules: used, starts: {}, olderTopics: [] };
}

/** A topic that was created in an open period that maps it is not older than its mapping. */
function olderTopics(periods: readonly StoredPeriod[], { topicIds }: NodeState): string[] {
  const isCreatedMapped = (name: string, id: string): boolean =>
    periods.some(({ row }) => row.ends === undefined && topicsOf(row).has(name) && !row.olderTopics.includes(id));
  return [...topicIds].flatMap(([name, id]) => (isCreatedMapped(name, id) ? [] : id));
}

function isOpenWith({ row }: StoredPeriod, rules: Rules): boolean {
  return row.ends === undefined && isSame(row, rules);
}

/** Its outcome stays valid when other nodes write the row too. */
function write(period: StoredPeriod): PeriodStep {
  return { type: 'write', period, id: `write ${period.number}` };
}

/** Its outcome is valid for one revision of the row, because a node that starts with its rules writes it. */
function step(type: PeriodStep['type'], period: StoredPeriod): PeriodStep {
  return { type, period, id: `${type} ${period.number} ${period.revision}` };
}
