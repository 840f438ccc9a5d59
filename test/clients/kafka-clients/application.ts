import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { kafkaJars } from '../../support/servers/apache-kafka.ts';
import { Daemon } from '../../support/servers/daemon.ts';
import { BUILD_DIR, SMALL_JVM } from './program.ts';

/** Long enough for a kill to find the transaction open. */
const COMMIT_MS = 2000;
/** Short enough for metadata to be refreshed during a run of a few minutes. */
const METADATA_MS = 30_000;

/** A Kafka Streams word count from topic `lines` to topic `counts`, exactly once. */
export function wordCount(folder: string, broker: string, login: Readonly<Record<string, string>> = {}): Daemon {
  return application('WordCount', folder, {
    ...login,
    'bootstrap.servers': broker,
    'metadata.max.age.ms': METADATA_MS,
    'application.id': 'words',
    'processing.guarantee': 'exactly_once_v2',
    'state.dir': join(folder, 'state'),
    'commit.interval.ms': COMMIT_MS,
    // Disable the cache, so that every update of a count is written.
    'statestore.cache.max.bytes': 0,
    // a restarted instance need not wait for the old session to expire
    'group.instance.id': 'one',
  });
}

/** Kafka Connect in distributed mode, with its REST API at `url`. */
export function connectWorker(folder: string, broker: string, url: string, replicas: number): Daemon {
  return application('org.apache.kafka.connect.cli.ConnectDistributed', folder, {
    'bootstrap.servers': broker,
    'metadata.max.age.ms': METADATA_MS,
    'group.id': 'connect',
    listeners: url,
    'exactly.once.source.support': 'enabled',
    'key.converter': 'org.apache.kafka.connect.storage.StringConverter',
    'value.converter': 'org.apache.kafka.connect.storage.StringConverter',
    'plugin.discovery': 'service_load',
    'offset.flush.interval.ms': COMMIT_MS,
    'scheduled.rebalance.max.delay.ms': 0,
    'consumer.isolation.level': 'read_committed',
    'consumer.group.instance.id': 'one',
    ...Object.fromEntries(
      ['config', 'offset', 'status'].flatMap((kind) => [
        [`${kind}.storage.topic`, `connect-${kind}`],
        [`${kind}.storage.replication.factor`, replicas],
      ]),
    ),
  });
}

function application(main: string, folder: string, settings: Readonly<Record<string, string | number>>): Daemon {
  const file = join(folder, 'application.properties');
  const lines = Object.entries(settings).map(([name, value]) => `${name}=${value}\n`);
  writeFileSync(file, lines.join(''));
  const classes = [join(BUILD_DIR, 'java'), join(kafkaJars('streams-connect'), '*')].join(':');
  // a JVM that is killed leaves its temporary files
  const tempFileFlags = [`-Djava.io.tmpdir=${folder}`, '-XX:-UsePerfData'];
  return new Daemon(['java', ...SMALL_JVM, ...tempFileFlags, '-Dlog4j2.level=WARN', '-cp', classes, main, file]);
}
