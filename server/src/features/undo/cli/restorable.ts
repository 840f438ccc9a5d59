/** `topic restore` without a topic. */
import { DELETED_TOPICS } from '../../../admin/paths.ts';
import { AdminClient } from '../../../cli/admin-client.ts';
import { type Call, printResult } from '../../../cli/command.ts';
import { printable, table } from '../../../cli/table.ts';
import type { DeletedTopicJson, DeletedTopicsJson } from '../deleted-topics.ts';

const LOSSES: Readonly<Record<DeletedTopicJson['state'], string>> = {
  deleted: 'deleted',
  removed: 'records removed',
  replaced: 'deleted, name reused',
  snapshot: 'only in a snapshot',
};

export async function listRestorable(call: Call): Promise<number> {
  const list = await new AdminClient(call).get<DeletedTopicsJson>(DELETED_TOPICS);
  const rows = list.topics.map((one, index) => {
    const isHidden = list.topics.slice(0, index).some(({ name }) => name === one.name);
    const { name, state, at, until = '', records } = one;
    return [name, LOSSES[state], at, until, records, `topic restore ${argumentsOf(one, isHidden)}`];
  });
  const head = ['TOPIC', 'LOSS', 'SINCE', 'KEPT UNTIL', 'RECORDS', 'COMMAND'];
  const problem =
    list.problem === undefined ? '' : `The snapshots could not be searched: ${printable(list.problem)}.\n`;
  return printResult(call, list, () => (rows.length > 0 ? table(head, rows) : 'Nothing to restore.\n') + problem);
}

/** @param isHidden the name alone stands for a newer loss */
function argumentsOf({ name, id, state, at, isReplaced }: DeletedTopicJson, isHidden: boolean): string {
  const as = isReplaced ? ` --as ${name.slice(0, 240)}-restored` : '';
  if (state === 'snapshot') return `${name} --at ${at}${as}`;
  return `${state === 'replaced' && isHidden ? id : name}${as}`;
}
