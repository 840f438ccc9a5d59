import { RobustError, systemClock } from '@robustmq/core/internal/cli';
import type { TopicRestore } from '@robustmq/core/internal/snapshot';
import { TOPIC_RESTORES } from '../../../admin/paths.ts';
import { AdminClient } from '../../../cli/admin-client.ts';
import { ADMIN_FLAG, type Call, type Command, DRY_RUN_FLAG, JSON_FLAG, printResult } from '../../../cli/command.ts';
import { keepAlive } from '../../../cli/keep-alive.ts';
import { roughSize, type ShowProgress, withProgress } from '../../../cli/progress.ts';
import { printable } from '../../../cli/table.ts';
import { pluralize } from '../../cost/format.ts';

const MAX_POLL_MS = 500;
/** Covers a restart of the node that the command asks. */
const UNREACHABLE_MS = 60_000;
const CONTINUES = 'The restore continues in the cluster. Repeat the command, also on another node, to follow it';

export const topicRestore: Command = {
  name: 'topic restore',
  summary: 'Bring a topic back from a snapshot, into the running cluster',
  operands: 'TOPIC',
  flags: {
    ...ADMIN_FLAG,
    at: { value: 'TIME', help: 'Use the newest snapshot up to a time, such as 2030-01-31T08:00Z or "2h ago"' },
    as: { value: 'NAME', help: 'Restore it under another name' },
    'dry-run': DRY_RUN_FLAG,
    json: JSON_FLAG,
  },
  notes: ['It restores records, settings, schemas and the positions of Kafka groups. It never overwrites a topic.'],
  async run(call) {
    const { flags, operands } = call;
    const body = { topic: operands[0], as: flags.get('as'), at: flags.get('at'), validateOnly: flags.has('dry-run') };
    const started = await new AdminClient(call).json<TopicRestore>('POST', TOPIC_RESTORES, body);
    const restore = await withProgress(call.io, (show) => keepAlive(() => follow(call, started, show)));
    const { name, from, state, records, bytes, sharedBytes, notes, error } = restore;
    if (state === 'failed' && error)
      throw new RobustError(error.code, `topic ${name} was not restored: ${error.message}`, error);
    const done = `${state === 'planned' ? 'could be ' : ''}restored${name === from.name ? '' : ` as ${name}`}`;
    const snapshot = `snapshot ${from.snapshot} of ${new Date(from.takenAt).toISOString()}`;
    const size = `${records > 0 ? 'up to ' : ''}${pluralize(records, 'record')}, ${roughSize(bytes + sharedBytes)}`;
    const lines = [
      `Topic ${from.name} ${done} from ${snapshot}: ${size}.`,
      'New records follow a gap in the offsets.',
      ...notes,
    ];
    return printResult(call, restore, () => lines.map((line) => `${printable(line)}\n`).join(''));
  },
};

async function follow(call: Call, started: TopicRestore, show: ShowProgress): Promise<TopicRestore> {
  let [restore, answeredAt] = [started, systemClock.monotonic()];
  for (let pollMs = 10; restore.state === 'running'; pollMs = Math.min(1.2 * pollMs, MAX_POLL_MS)) {
    const { copiedBytes, bytes, error } = restore;
    const retry = error ? `; trying again after: ${printable(error.message)}` : '';
    show(`${roughSize(copiedBytes)} of ${roughSize(bytes)} copied${retry}`, copiedBytes / bytes);
    await new Promise<void>((resolve) => systemClock.timer(pollMs, resolve));
    try {
      restore = await new AdminClient(call).get(`${TOPIC_RESTORES}/${encodeURIComponent(started.name)}`);
      answeredAt = systemClock.monotonic();
    } catch (cause) {
      const mayPass = !(cause instanceof RobustError && cause.code.startsWith('NOT_AUTH')) && !call.io.signal.aborted;
      if (mayPass && systemClock.monotonic() - answeredAt < UNREACHABLE_MS) continue;
      const code = call.io.signal.aborted ? 'ABORTED' : cause instanceof RobustError ? cause.code : 'ADMIN_UNREACHABLE';
      throw new RobustError(code, 'the command no longer follows the restore', { cause, hint: CONTINUES });
    }
  }
  return restore;
}
