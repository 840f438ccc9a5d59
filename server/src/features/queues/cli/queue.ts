import type { QueueSummary } from '@robustmq/broker-common/internal/queue';
import { formatUnit, missingUnit, parseUnit } from '@robustmq/core/internal/cli';
import { BACKLOGS, QUEUES } from '../../../admin/paths.ts';
import { AdminClient } from '../../../cli/admin-client.ts';
import { RETRIED_YES_FLAG, withConfirmation } from '../../../cli/ask.ts';
import { ADMIN_FLAG, type Call, type Command, JSON_FLAG, printResult, warnIfIncomplete } from '../../../cli/command.ts';
import { usage } from '../../../cli/parse.ts';
import { printable, table } from '../../../cli/table.ts';
import type { BacklogJson, BacklogsJson } from '../backlog-routes.ts';
import type { QueueJson, QueueSettingsJson } from '../queue-routes.ts';

const FLAGS = { ...ADMIN_FLAG, json: JSON_FLAG };

const KINDS = ['all', 'amqp', 'stream', 'share', 'rocketmq', 'rocketmq-pull'];
const PAGE_SIZE = 1000;
const NO_QUEUES = 'No queues yet. Create one with a consumer, or: robust-server queue set NAME\n';

const queueLs: Command = {
  name: 'queue ls',
  summary: 'List queues of every kind, with their backlogs',
  flags: {
    ...FLAGS,
    kind: { value: 'KIND', help: `Only this kind: ${KINDS.join(', ')}` },
  },
  notes: [
    'Without --kind, --json lists only the queues that "queue describe" accepts, with their members. Add --kind all for every kind and figure.',
  ],
  async run(call) {
    const kind = call.flags.get('kind');
    if (kind !== undefined && !KINDS.includes(kind)) throw usage(queueLs, `--kind must be one of ${KINDS.join(', ')}`);
    if (kind === undefined && call.flags.has('json')) {
      const { queues } = await new AdminClient(call).get<{ queues: QueueSummary[] }>(QUEUES);
      return printResult(call, queues, () => '');
    }
    const { queues, isComplete } = await fetchBacklogs(call, kind);
    const hasHeld = queues.some(({ held }) => held);
    const head = ['QUEUE', 'MEMBERS', 'KIND', 'VHOST', 'READY', 'UNACKED', 'OLDEST', ...(hasHeld ? ['HELD'] : [])];
    const rows = queues.map((queue) => [
      queue.name,
      queue.consumers ?? 0,
      queue.kind,
      queue.vhost ?? '-',
      `${queue.ready}${queue.isPartial ? '+' : ''}`,
      queue.unacknowledged,
      queue.oldestAgeMs === undefined ? '-' : `${Math.floor(queue.oldestAgeMs / 1000)}s`,
      ...(hasHeld ? [queue.held ?? '-'] : []),
    ]);
    const none = isComplete ? NO_QUEUES : 'No queues were reported.\n';
    return printResult(call, queues, () => (rows.length > 0 ? table(head, rows) : none));
  },
};

const queueDescribe: Command = {
  name: 'queue describe',
  summary: 'Show a queue: settings, members, and the backlog of each shard',
  operands: 'QUEUE',
  flags: FLAGS,
  async run(call) {
    const queue = await new AdminClient(call).get<QueueJson>(pathOf(call));
    const members = queue.members.map(({ id, clientId, host, topics }) => [id, clientId, host, topics.join(',')]);
    const hasLost = queue.positions.some(({ lost }) => lost);
    const positions = queue.positions.map(({ topic, shard, floor, backlog = '?', taken, dying, lost = 0 }) => [
      ...[topic, shard, floor, backlog, taken, dying],
      ...(hasLost ? [lost] : []),
    ]);
    return printResult(call, queue, () =>
      [
        `${printable(queue.name)}: ${settingsText(queue)}\n`,
        ...(members.length > 0 ? [table(['MEMBER', 'CLIENT', 'HOST', 'TOPICS'], members)] : []),
        positions.length > 0
          ? table(
              ['TOPIC', 'SHARD', 'ACK FLOOR', 'BACKLOG', 'IN FLIGHT', 'DLQ PENDING', ...(hasLost ? ['LOST'] : [])],
              positions,
            )
          : 'It has not read a topic yet.\n',
      ].join('\n'),
    );
  },
};

const NOTHING_HELD =
  'warning: nothing is held yet, because the queue has read no topic. To add one: queue reset QUEUE --topic TOPIC --to earliest. Kafka consumer groups and RocketMQ remoting groups cannot hold records\n';

const queueSet: Command = {
  name: 'queue set',
  summary: 'Create a queue, or change its settings',
  operands: 'QUEUE',
  flags: {
    ...FLAGS,
    visibility: {
      value: 'TIME',
      help: 'Visibility timeout: how long a consumer holds a message before it is redelivered (default 30s)',
    },
    'max-deliveries': {
      value: 'N',
      help: "Maximum delivery attempts per message (default: the topic's setting, or 5)",
    },
    order: { value: 'none|key', help: 'key: deliver one message per key at a time, in order (default none)' },
    from: {
      value: 'latest|earliest',
      help: 'Where to start in a topic that the queue has not read yet (default: earliest over HTTP, latest for Kafka consumers)',
    },
    hold: {
      value: 'true|false',
      help: 'Keep unfinished records even from a retention that was set, and from compaction (default false)',
    },
  },
  notes: ['TIME is a duration such as 30s or 5m. Pass "default" to reset a setting.'],
  async run(call) {
    const given = (flag: string, parse: (text: string) => unknown = (text) => text): unknown => {
      const text = call.flags.get(flag);
      if (text === undefined || text === 'default') return text && null;
      const value = parse(text);
      const hint = flag === 'visibility' ? (missingUnit('ms', text) ?? 'Use a duration such as 30s') : undefined;
      if (value === undefined) throw usage(queueSet, `--${flag} can't be ${JSON.stringify(text)}`, hint);
      return value;
    };
    const { settings, own } = await new AdminClient(call).json<QueueSettingsJson>('PATCH', pathOf(call), {
      visibilityMs: given('visibility', (text) => parseUnit('ms', text)),
      maxDeliveries: given('max-deliveries', (text) => (/^\d+$/.test(text) ? Number(text) : undefined)),
      order: given('order'),
      from: given('from'),
      hold: given('hold', (text) => (/^(true|false)$/.test(text) ? text === 'true' : undefined)),
    });
    if (settings.hold === true && (await new AdminClient(call).get<QueueJson>(pathOf(call))).positions.length === 0)
      call.io.error(NOTHING_HELD);
    return printResult(call, settings, () => `${nameOf(call)}: ${settingsText({ settings, own })}\n`);
  },
};

const queueReset: Command = {
  name: 'queue reset',
  summary: "Reset a queue's offsets in a topic and discard its delivery state there; the queue must have no members",
  operands: 'QUEUE',
  flags: {
    ...FLAGS,
    topic: { value: 'TOPIC', help: 'Required: the topic to reset' },
    to: {
      value: 'WHERE',
      help: 'Required: earliest, latest, an offset, a time such as 2030-01-31T08:00Z, or "2h ago"',
    },
  },
  notes: [
    'A queue that does not exist is created, so that you can choose where it starts.',
    'Retried dead letters stay in the queue.',
  ],
  async run(call) {
    const [topic, to] = [call.flags.get('topic'), call.flags.get('to')];
    if (topic === undefined || to === undefined) throw usage(queueReset, '--topic and --to are required');
    const moved = await new AdminClient(call).json<{ offsets: number[] }>('POST', `${pathOf(call)}/reset`, {
      topic,
      to,
    });
    return printResult(call, moved, () => table(['SHARD', 'OFFSET'], [...moved.offsets.entries()]));
  },
};

const queueDelete: Command = {
  name: 'queue delete',
  summary: 'Delete a queue without members; the records stay in their topics',
  operands: 'QUEUE',
  flags: { ...FLAGS, yes: RETRIED_YES_FLAG },
  async run(call) {
    await withConfirmation(call.io, call.flags.has('yes'), 'Delete the queue?', (isConfirmed) =>
      new AdminClient(call).json('DELETE', pathOf(call) + (isConfirmed ? '?dropRetried=true' : '')),
    );
    return printResult(call, { deleted: call.operands[0] }, () => `Deleted queue ${nameOf(call)}.\n`);
  },
};

export const queueCommands: readonly Command[] = [queueLs, queueDescribe, queueSet, queueReset, queueDelete];

async function fetchBacklogs(call: Call, kind = 'all'): Promise<{ queues: BacklogJson[]; isComplete: boolean }> {
  const client = new AdminClient(call);
  const queues: BacklogJson[] = [];
  const silent = new Set<number>();
  const partial = new Set<number>();
  for (let hasMore = true; hasMore;) {
    const query = `sort=name&limit=${PAGE_SIZE}&skip=${queues.length}${kind === 'all' ? '' : `&kind=${kind}`}`;
    const page = await client.get<BacklogsJson>(`${BACKLOGS}?${query}`);
    queues.push(...page.queues);
    for (const node of page.silent ?? []) (page.partial?.includes(node) ? partial : silent).add(node);
    hasMore = page.queues.length === PAGE_SIZE;
  }
  warnIfIncomplete(call, silent.size > 0 ? [...silent] : undefined);
  for (const node of partial)
    call.io.error(`warning: the list is incomplete: node ${node} responded, but cannot read all of its queues now\n`);
  return { queues, isComplete: silent.size + partial.size === 0 };
}

function settingsText({ settings, own }: QueueSettingsJson): string {
  const { visibilityMs, maxDeliveries, order, hold } = settings;
  const from = settings.from === 'latest' && own && !own.from ? 'earliest (Kafka consumers: latest)' : settings.from;
  const deliveries = maxDeliveries ?? 'per topic';
  const held = hold ? ', hold' : '';
  return `visibility ${formatUnit('ms', visibilityMs)}, max deliveries ${deliveries}, order ${order}, from ${from}${held}`;
}

function nameOf({ operands: [name = ''] }: Call): string {
  return printable(name);
}

function pathOf({ operands: [name = ''] }: Call): string {
  return `${QUEUES}/${encodeURIComponent(name)}`;
}
