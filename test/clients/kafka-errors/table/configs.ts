import { type Message, rowsOf, type WrongRequest } from '../wrong-request.ts';

const TOPIC = 2;
const BROKER = 4;
const BROKER_LOGGER = 8;
const GROUP = 32;

const describeRow = rowsOf('DescribeConfigs');

function describe(
  resourceType: number,
  resourceName: string,
  configurationKeys: readonly string[] | null = null,
): Message {
  return { resources: [{ resourceType, resourceName, configurationKeys }] };
}

export const describeConfigs: readonly WrongRequest[] = [
  describeRow(4, 'a valid request', describe(TOPIC, 'known')),
  describeRow(1, 'a valid request in the oldest version', describe(TOPIC, 'known')),
  describeRow(4, 'an unknown config', describe(TOPIC, 'known', ['unheard.of'])),
  describeRow(4, 'an unknown topic', describe(TOPIC, 'unknown')),
  describeRow(4, 'a topic without a name', describe(TOPIC, '')),
  describeRow(4, 'a forbidden character in the name', describe(TOPIC, 'a/b')),
  describeRow(4, 'this broker', describe(BROKER, '1')),
  describeRow(4, 'all brokers', describe(BROKER, '')),
  describeRow(4, 'an unknown broker', describe(BROKER, '77')),
  describeRow(4, 'a non-numeric broker id', describe(BROKER, 'one')),
  describeRow(
    4,
    'the loggers of this broker',
    describe(BROKER_LOGGER, '1'),
    'log levels are not exposed as configs here',
  ),
  describeRow(4, 'the loggers of an unknown broker', describe(BROKER_LOGGER, '77')),
  describeRow(4, 'a group', describe(GROUP, 'stable')),
  describeRow(4, 'the resource type UNKNOWN', describe(0, 'known')),
  describeRow(4, 'an invalid type', describe(99, 'known')),
  describeRow(4, 'a topic twice', {
    resources: [0, 0].map(() => (describe(TOPIC, 'known').resources as Message[])[0]),
  }),
  describeRow(4, 'nothing', { resources: [] }),
];

interface Change {
  readonly name: string;
  readonly value: string | null;
  readonly configOperation?: number;
}

function alter(resourceType: number, resourceName: string, ...changes: Change[]): Message {
  const configs = changes.map((change) => ({ configOperation: 0, ...change }));
  return { resources: [{ resourceType, resourceName, configs }], validateOnly: false };
}

const ONE_HOUR_RETENTION: Change = { name: 'retention.ms', value: '3600000' };

/** Invalid requests common to both APIs for changing configs. */
function commonAlterRows(api: string, version: number): WrongRequest[] {
  const row = rowsOf(api);
  return [
    row(version, 'a valid request', alter(TOPIC, 'altered', ONE_HOUR_RETENTION)),
    row(0, 'a valid request in the oldest version', alter(TOPIC, 'altered', ONE_HOUR_RETENTION)),
    row(version, 'an unknown topic', alter(TOPIC, 'unknown', ONE_HOUR_RETENTION)),
    row(version, 'a topic without a name', alter(TOPIC, '', ONE_HOUR_RETENTION)),
    row(version, 'a forbidden character in the name', alter(TOPIC, 'a/b', ONE_HOUR_RETENTION)),
    row(version, 'an unknown config', alter(TOPIC, 'altered', { name: 'unheard.of', value: '1' })),
    row(version, 'a non-numeric config value', alter(TOPIC, 'altered', { name: 'retention.ms', value: 'long' })),
    row(version, 'a config that is out of range', alter(TOPIC, 'altered', { name: 'retention.ms', value: '-2' })),
    row(
      version,
      'a config with an unknown choice',
      alter(TOPIC, 'altered', { name: 'cleanup.policy', value: 'shred' }),
    ),
    row(version, 'a config without a value', alter(TOPIC, 'altered', { name: 'retention.ms', value: null })),
    row(version, 'a config without a name', alter(TOPIC, 'altered', { name: '', value: '1' })),
    row(version, 'a config twice', alter(TOPIC, 'altered', ONE_HOUR_RETENTION, ONE_HOUR_RETENTION)),
    row(version, 'an unknown config, with validateOnly', {
      ...alter(TOPIC, 'altered', { name: 'unheard.of', value: '1' }),
      validateOnly: true,
    }),
    row(version, 'an unknown broker', alter(BROKER, '77', ONE_HOUR_RETENTION)),
    row(version, 'a non-numeric broker id', alter(BROKER, 'one', ONE_HOUR_RETENTION)),
    row(version, 'a read-only broker config', alter(BROKER, '1', { name: 'node.id', value: '5' })),
    row(
      version,
      'an unknown config of this broker',
      alter(BROKER, '1', { name: 'unheard.of', value: '5' }),
      'an unsupported config is refused with an error that names it',
    ),
    row(version, 'the resource type UNKNOWN', alter(0, 'known', ONE_HOUR_RETENTION)),
    row(version, 'an invalid type', alter(99, 'known', ONE_HOUR_RETENTION)),
    row(
      version,
      'a topic twice',
      {
        ...alter(TOPIC, ''),
        resources: [0, 0].map(() => (alter(TOPIC, 'altered', ONE_HOUR_RETENTION).resources as Message[])[0]),
      },
      api === 'AlterConfigs' ? 'Apache Kafka never answers this request' : undefined,
    ),
    row(version, 'no configs', alter(TOPIC, 'altered')),
    row(version, 'nothing', { resources: [], validateOnly: false }),
  ];
}

export const alterConfigs: readonly WrongRequest[] = commonAlterRows('AlterConfigs', 2);

const incrementalRow = rowsOf('IncrementalAlterConfigs');

export const incrementalAlterConfigs: readonly WrongRequest[] = [
  ...commonAlterRows('IncrementalAlterConfigs', 1),
  incrementalRow(
    1,
    'a deletion of a config that has no value of its own',
    alter(TOPIC, 'altered', { name: 'segment.ms', value: null, configOperation: 1 }),
  ),
  incrementalRow(
    1,
    'a deletion of an unknown config',
    alter(TOPIC, 'altered', { name: 'unheard.of', value: null, configOperation: 1 }),
  ),
  incrementalRow(
    1,
    'appending to a list',
    alter(TOPIC, 'altered', { name: 'cleanup.policy', value: 'compact', configOperation: 2 }),
  ),
  incrementalRow(
    1,
    'subtracting from a list',
    alter(TOPIC, 'altered', { name: 'cleanup.policy', value: 'compact', configOperation: 3 }),
  ),
  incrementalRow(
    1,
    'appending to a config that is not a list',
    alter(TOPIC, 'altered', { name: 'retention.ms', value: '1', configOperation: 2 }),
  ),
  incrementalRow(
    1,
    'appending a null value',
    alter(TOPIC, 'altered', { name: 'cleanup.policy', value: null, configOperation: 2 }),
  ),
  incrementalRow(
    1,
    'an operation that does not exist',
    alter(TOPIC, 'altered', { ...ONE_HOUR_RETENTION, configOperation: 9 }),
    'the request is at fault, so we do not report a server error',
  ),
];

/** By default our node has two log directories, and Apache Kafka has one. */
const LOG_DIRS_DIFFERENCE = 'each engine instance is a log directory';
const directoriesRow = rowsOf('DescribeLogDirs');

export const describeLogDirs: readonly WrongRequest[] = [
  directoriesRow(4, 'a valid request', { topics: [{ topic: 'known', partitions: [0] }] }, LOG_DIRS_DIFFERENCE),
  directoriesRow(4, 'an unknown topic', { topics: [{ topic: 'unknown', partitions: [0] }] }, LOG_DIRS_DIFFERENCE),
  directoriesRow(
    4,
    'a partition that the topic does not have',
    { topics: [{ topic: 'known', partitions: [99] }] },
    LOG_DIRS_DIFFERENCE,
  ),
  directoriesRow(1, 'all topics, the oldest version', { topics: null }, LOG_DIRS_DIFFERENCE),
];
