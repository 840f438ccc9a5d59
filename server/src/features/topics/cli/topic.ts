import { TOPICS } from '../../../admin/paths.ts';
import { AdminClient } from '../../../cli/admin-client.ts';
import { RETRIED_YES_FLAG, withConfirmation, YES_FLAG } from '../../../cli/ask.ts';
import {
  ADMIN_FLAG,
  type Call,
  type Command,
  DRY_RUN_FLAG,
  type Flag,
  JSON_FLAG,
  printResult,
  printWarnings,
} from '../../../cli/command.ts';
import { usage } from '../../../cli/parse.ts';
import { table } from '../../../cli/table.ts';
import { WAIT_FLAG, waitForMoves } from '../../archive/cli/moves.ts';
import type { RecordJson } from '../../records/record-json.ts';
import { askEffects, effectsText } from '../../undo/cli/effects.ts';
import type { EffectsJson } from '../../undo/effects.ts';
import { SETTING_FLAGS, settingsOf, TOPIC_VIEWS } from './setting-flags.ts';
import { describe, type TopicJson, type TopicWithShards, topicNotes } from './topic-text.ts';

const UNITS_NOTE = 'TIME is a duration such as 90s, 10m, 1h30m or 7d. SIZE is a size such as 64KiB or 10GiB.';

const RESET_FLAG: Flag = {
  value: 'SETTING',
  repeatable: true,
  help: 'Remove a setting from the topic: the rule or the default applies again',
};

const topicLs: Command = {
  name: 'topic ls',
  summary: 'List topics',
  flags: { ...ADMIN_FLAG, internal: { help: 'Include internal topics' }, json: JSON_FLAG },
  async run(call) {
    const query = call.flags.has('internal') ? '?internal' : '';
    const { topics } = await new AdminClient(call).json<{ topics: TopicJson[] }>('GET', `${TOPICS}${query}`);
    const anyProtected = topics.some(({ settings }) => settings.protected === true);
    const rows = topics.map(({ name, shardCount, settings, origins }) => [
      name,
      shardCount,
      settings.engine,
      origins.engine ?? '',
      ...(anyProtected ? [settings.protected === true ? 'yes' : 'no'] : []),
    ]);
    return printResult(call, topics, () =>
      rows.length > 0
        ? table(['TOPIC', 'SHARDS', 'ENGINE', 'FROM', ...(anyProtected ? ['PROTECTED'] : [])], rows)
        : 'No topics yet. A topic is created on first use, or with: robust-server topic create NAME\n',
    );
  },
};

const topicCreate: Command = {
  name: 'topic create',
  summary: 'Create a topic',
  operands: 'TOPIC',
  flags: { ...ADMIN_FLAG, ...SETTING_FLAGS, 'dry-run': DRY_RUN_FLAG, json: JSON_FLAG },
  notes: ['Settings given here are stored on the topic and override the rules in the configuration.', UNITS_NOTE],
  async run(call) {
    const [name] = call.operands;
    const body = { name, settings: settingsOf(call, topicCreate), validateOnly: call.flags.has('dry-run') };
    const topic = await new AdminClient(call).json<TopicJson>('POST', `${TOPICS}?warnings`, body);
    return printTopicChange(call, topic, 'created');
  },
};

const topicAlter: Command = {
  name: 'topic alter',
  summary: 'Change the settings of a live topic; a new engine applies to new segments, without interrupting clients',
  operands: 'TOPIC',
  flags: {
    ...ADMIN_FLAG,
    ...SETTING_FLAGS,
    reset: RESET_FLAG,
    wait: WAIT_FLAG,
    'allow-weaker-durability': { help: 'Required to move to a less durable engine' },
    yes: YES_FLAG,
    'dry-run': DRY_RUN_FLAG,
    json: JSON_FLAG,
  },
  notes: ['On a terminal it asks first if the change deletes stored records, now or later.', UNITS_NOTE],
  async run(call) {
    const settings = settingsOf(call, topicAlter);
    if (Object.keys(settings).length === 0) throw usage(topicAlter, 'topic alter needs a setting to change');
    const validateOnly = call.flags.has('dry-run');
    const body = { settings, allowWeakerDurability: call.flags.has('allow-weaker-durability'), validateOnly };
    const alter = (isConfirmed: boolean): Promise<Changed> =>
      new AdminClient(call).json(
        'PATCH',
        `${topicPath(call)}?warnings&effects=${isConfirmed ? 'report' : 'refuse'}`,
        body,
      );
    const topic = await withConfirmation(call.io, validateOnly || call.flags.has('yes'), 'Change the settings?', alter);
    if (call.flags.has('wait') && !call.flags.has('dry-run')) await waitForMoves(call);
    return printTopicChange(call, topic, 'altered');
  },
};

const topicDescribe: Command = {
  name: 'topic describe',
  summary: 'Show a topic: each setting and where it came from, shards, segments',
  operands: 'TOPIC',
  flags: { ...ADMIN_FLAG, json: JSON_FLAG },
  async run(call) {
    const topic = await new AdminClient(call).json<TopicWithShards>('GET', topicPath(call));
    const { costIfAvailable } = await import('../../cost/cli/actual-cost.ts');
    const { storedText } = await import('../../cost/cli/cost-text.ts');
    const cost = await costIfAvailable(call, topic.name);
    return printResult(call, { ...topic, cost }, () => `${describe(topic)}${cost ? `\n${storedText([cost])}` : ''}`);
  },
};

const topicGet: Command = {
  name: 'topic get',
  summary: 'Show the latest record for a key in a compacted topic',
  operands: 'TOPIC KEY',
  flags: { ...ADMIN_FLAG, base64: { help: 'KEY is given in base64' }, json: JSON_FLAG },
  notes: ['Without --json, prints only the value. The first lookup in a topic reads the whole topic.'],
  async run(call) {
    const [, key = ''] = call.operands;
    const query = new URLSearchParams({ [call.flags.has('base64') ? 'keyBase64' : 'key']: key });
    const record = await new AdminClient(call).json<RecordJson>('GET', `${topicPath(call)}/newest?${query}`);
    return printResult(call, record, () => `${record.value ?? record.valueBase64 ?? ''}\n`);
  },
};

const topicDelete: Command = {
  name: 'topic delete',
  summary: 'Delete a topic with all its records',
  operands: 'TOPIC',
  flags: {
    ...ADMIN_FLAG,
    ...Object.assign({}, ...TOPIC_VIEWS.map(({ deleteFlags }) => deleteFlags)),
    erase: {
      help: 'Erase all records with this name, also of earlier deletions, or fail and name each snapshot, table and topic that has them',
    },
    yes: RETRIED_YES_FLAG,
    'dry-run': DRY_RUN_FLAG,
    json: JSON_FLAG,
  },
  notes: TOPIC_VIEWS.flatMap(({ deleteNotes }) => deleteNotes),
  async run(call) {
    const [[name], erase] = [call.operands, call.flags.has('erase')];
    if (call.flags.has('dry-run')) {
      const effects = await new AdminClient(call).json<EffectsJson>('POST', `${topicPath(call)}/effects`, { erase });
      const table = call.flags.has('drop-table')
        ? 'This also deletes its table and its files. No snapshot has them.\n'
        : '';
      return printResult(call, { effects }, () => `Topic ${name} could be deleted.\n${effectsText(effects)}${table}`);
    }
    const effects = await askEffects(call, topicPath(call), { erase });
    const result = await withConfirmation(call.io, call.flags.has('yes'), 'Delete the topic?', (isConfirmed) => {
      const query = [
        ...TOPIC_VIEWS.flatMap((view) => view.deleteQuery(call)),
        ...(erase ? ['erase=true'] : []),
        ...(isConfirmed ? ['dropRetried=true'] : []),
      ].join('&');
      return new AdminClient(call).json<object | undefined>('DELETE', topicPath(call) + (query && `?${query}`));
    });
    const notes = TOPIC_VIEWS.flatMap((view) => view.deleted(result ?? {})).join('');
    const text = `Topic ${name} deleted.\n${effectsText(effects)}${notes}`;
    return printResult(call, { deleted: name, ...result, effects }, () => text);
  },
};

const topicRecover: Command = {
  name: 'topic recover',
  summary: 'Abandon lost or damaged records of a topic, and serve the rest',
  operands: 'TOPIC',
  flags: { ...ADMIN_FLAG, 'accept-loss': { help: 'Required: accept the loss' }, json: JSON_FLAG },
  notes: [
    'First try to restore the disk or store: abandoned records are gone permanently. Their offsets are never reused.',
    'Archived records that still have a local copy are uploaded again. Only unreadable records are abandoned.',
    'A range includes offsets that were reserved but never written, so it can be far larger than the number of lost records.',
  ],
  async run(call) {
    if (!call.flags.has('accept-loss'))
      throw usage(topicRecover, 'topic recover permanently abandons data', 'Confirm with --accept-loss.');
    const path = `${topicPath(call)}/recover`;
    const { lost } = await new AdminClient(call).json<{ lost: LostRange[] }>('POST', path, { acceptLoss: true });
    const rows = lost.map(({ shard, base, end }) => [shard, base, end]);
    return printResult(call, lost, () =>
      rows.length > 0 ? table(['SHARD', 'LOST FROM', 'TO'], rows) : 'No records were lost.\n',
    );
  },
};

export const topicCommands: readonly Command[] = [
  topicLs,
  topicCreate,
  topicDescribe,
  topicGet,
  topicAlter,
  topicDelete,
  topicRecover,
];

interface Changed extends TopicJson {
  readonly effects?: EffectsJson;
}

interface LostRange {
  readonly shard: number;
  readonly base: number;
  readonly end: number;
}

function topicPath(call: Call): string {
  return `${TOPICS}/${encodeURIComponent(call.operands[0] ?? '')}`;
}

/** Prints what was done, or what would be done with `--dry-run`. */
async function printTopicChange(call: Call, topic: Changed, done: string): Promise<number> {
  printWarnings(call, topic.warnings ?? []);
  const notes = call.flags.has('json') ? '' : await topicNotes(call, topic);
  const { effects } = topic;
  const isNotable = call.flags.has('dry-run') || effects?.needsConfirmation || effects?.changes.length;
  const could = call.flags.has('dry-run') ? 'could be ' : '';
  const shards = `${topic.shardCount} ${topic.shardCount === 1 ? 'shard' : 'shards'}`;
  return printResult(
    call,
    topic,
    () =>
      `Topic ${topic.name} ${could}${done}: ${shards} on engine ${String(topic.settings.engine)}.\n${isNotable ? effectsText(effects) : ''}${notes}`,
  );
}
