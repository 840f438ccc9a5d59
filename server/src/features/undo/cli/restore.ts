import { messageWithHint, RobustError, systemClock } from '@robustmq/core/internal/cli';
import type { TopicRestore } from '@robustmq/core/internal/snapshot';
import { TOPIC_RESTORES } from '../../../admin/paths.ts';
import { AdminClient } from '../../../cli/admin-client.ts';
import { ADMIN_FLAG, type Call, type Command, DRY_RUN_FLAG, JSON_FLAG, printResult } from '../../../cli/command.ts';
import { keepAlive } from '../../../cli/keep-alive.ts';
import { usage } from '../../../cli/parse.ts';
import { roughSize, type ShowProgress, withProgress } from '../../../cli/progress.ts';
import { printable } from '../../../cli/table.ts';
import { pluralize } from '../../cost/format.ts';
import { listRestorable } from './restorable.ts';

const MAX_TOPICS = 10_000;
const MAX_POLL_MS = 500;
/** Covers a restart of the node that the command asks. */
const UNREACHABLE_MS = 60_000;
const CONTINUES = 'The restore continues in the cluster. Repeat the command, also on another node, to follow it';

export const topicRestore: Command = {
  name: 'topic restore',
  summary: 'Undo a deletion, a trim or a lowered retention; without a topic, list what can be brought back',
  operands: '[TOPIC...]',
  maxOperands: MAX_TOPICS,
  flags: {
    ...ADMIN_FLAG,
    at: { value: 'TIME', help: 'Copy it from the newest snapshot up to a time, such as 2030-01-31T08:00Z or "2h ago"' },
    as: { value: 'NAME', help: 'Copy it under another name' },
    'dry-run': DRY_RUN_FLAG,
    json: JSON_FLAG,
  },
  notes: [
    'With scheduled snapshots, the topic continues at its offsets while clients run, and newer records stay.',
    'Otherwise it is copied from a snapshot. A copy never overwrites a topic.',
  ],
  async run(call) {
    const topics = [...new Set(call.operands)];
    if (call.flags.has('as') && topics.length !== 1) throw usage(topicRestore, '--as needs exactly one topic');
    if (call.flags.has('at') && topics.length === 0) throw usage(topicRestore, '--at needs a topic');
    const [only] = topics;
    if (only === undefined) return await listRestorable(call);
    if (topics.length > 1) return await restoreSeveral(call, topics);
    const restore = await finish(call, await start(call, only));
    return printResult(call, restore, () => textOf(restore));
  },
};

/** All are started before a copy is awaited, and one that fails does not keep the others back. */
async function restoreSeveral(call: Call, topics: readonly string[]): Promise<number> {
  const failures: RobustError[] = [];
  const failed = (error: unknown): never[] => {
    if (!(error instanceof RobustError) || call.io.signal.aborted) throw error;
    failures.push(error);
    return [];
  };
  const [started, restores]: [TopicRestore[], TopicRestore[]] = [[], []];
  for (const topic of topics) started.push(...(await start(call, topic).then((one) => [one], failed)));
  for (const one of started) restores.push(...(await finish(call, one).then((done) => [done], failed)));
  const printed = printResult(call, { restores }, () => restores.map(textOf).join(''));
  const [first] = failures;
  if (first === undefined) return printed;
  const hint = failures.map((error) => printable(messageWithHint(error))).join('\n');
  throw new RobustError(first.code, `${failures.length} of ${topics.length} topics were not restored`, { hint });
}

function start(call: Call, topic: string): Promise<TopicRestore> {
  const { flags } = call;
  const body = { topic, as: flags.get('as'), at: flags.get('at'), validateOnly: flags.has('dry-run') };
  return new AdminClient(call).json<TopicRestore>('POST', TOPIC_RESTORES, body);
}

async function finish(call: Call, started: TopicRestore): Promise<TopicRestore> {
  const restore = await withProgress(call.io, (show) => keepAlive(() => follow(call, started, show)));
  const { name, state, error } = restore;
  if (state === 'failed' && error)
    throw new RobustError(error.code, `topic ${name} was not restored: ${error.message}`, error);
  return restore;
}

function textOf({ name, from, state, isUndo, records, bytes, sharedBytes, notes }: TopicRestore): string {
  const done = `${state === 'planned' ? 'could be ' : ''}restored${name === from.name ? '' : ` as ${name}`}`;
  const time = new Date(from.takenAt).toISOString();
  let source = `from snapshot ${from.snapshot} of ${time}`;
  if (isUndo) source = `at its offsets, with what was removed since ${time}`;
  else if (from.snapshot === undefined) source = `as of its deletion at ${time}`;
  const count = `${records > 0 ? 'up to ' : ''}${pluralize(records, 'record')}`;
  const lines = [
    `Topic ${from.name} ${done} ${source}: ${count}${isUndo ? '' : `, ${roughSize(bytes + sharedBytes)}`}.`,
    ...notes,
  ];
  return lines.map((line) => `${printable(line)}\n`).join('');
}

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
