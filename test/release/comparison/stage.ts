import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { systemClock, systemRandom } from '@robustmq/core';
import { Kafka, logLevel } from 'kafkajs';
import { Bucket } from '../../../engines/objects/test/support/bucket.ts';
import { HttpStore } from '../../../engines/s3/test/support/http-store.ts';
import { amqp091 } from '../../clients/access/amqp-091.ts';
import { http } from '../../clients/access/http.ts';
import { kafka } from '../../clients/access/kafka.ts';
import { mqtt } from '../../clients/access/mqtt.ts';
import { Site } from '../../clients/access/site.ts';
import { bridgesSetting } from '../../support/bridge-site.ts';
import { ClusterNodes } from '../../support/cluster-nodes.ts';
import { until } from '../../support/wait.ts';

export const NOBODY = { user: 'nobody', password: 'secret-of-nobody' };
/** The nodes of two builds start at the same time. */
const START_TIMEOUT_MS = 180_000;
const MIRRORED = ['far-1', 'far-2', 'far-3'];
const FILES = {
  'schema.avsc': '{"type":"record","name":"Order","fields":[{"name":"id","type":"int"}]}',
  password: 'secret-of-a-file\n',
  passwords: 'device:secret-of-a-device\n',
  acl: 'user device\ntopic readwrite m/device/#\n',
};

/** The nodes of one build, with something to show for every listing. */
export class Stage {
  /** The commands' working directory. */
  folder: string;
  site: Site;
  /** Another node of the same build: the source of the mirrors, and the other end of the bridge. */
  source: ClusterNodes;
  /** Drops every connection. */
  readonly deaf = createServer((socket) => socket.destroy());
  #store: HttpStore;
  #consumer;

  async start(bin: string, isAlone: boolean): Promise<void> {
    this.folder = await mkdtemp(join(tmpdir(), 'robust-comparison-'));
    await once(this.deaf.listen(0, '127.0.0.1'), 'listening');
    this.#store = await HttpStore.start({ bucket: new Bucket({ clock: systemClock, random: systemRandom }) });
    this.source = new ClusterNodes({ folder: this.folder, sets: [], bin });
    await this.source.beginAlone();
    for (const topic of MIRRORED) await this.writeAtSource(topic);

    const store = { use: 's3', endpoint: this.#store.endpoint, accessKeyId: 'key', secretAccessKey: 'secret' };
    const bucket = { ...store, bucket: 'bucket', region: 'us-east-1' };
    const snapshots = { dir: join(this.folder, 'snapshots') };
    const ports = { admin: { port: 0 }, brokers: { kafka: { port: 0 }, mqtt: { port: 0 } } };
    const files = { ...FILES, 'robust.json': JSON.stringify({ ...ports, engines: { bucket }, snapshots }) };
    for (const [name, text] of Object.entries(files)) await writeFile(join(this.folder, name), text);

    const far = this.source.portsOf(1);
    const source = { servers: [`127.0.0.1:${far.kafka}`], topics: 'far-*', refreshIntervalMs: '1s' };
    const topics = [{ pattern: 'orders', direction: 'out' }];
    // only for a single node, because a joining member may wait 25 s for a bucket's lease
    const stores = [
      `engines.bucket=${JSON.stringify(bucket)}`,
      `engineTemplates.cloud=${JSON.stringify({ ...store, region: 'us-east-1' })}`,
    ];
    const sets = [
      ...(isAlone ? [...stores, 'storage.maintenanceIntervalMs=2s', 'storage.manifestIntervalMs=1s'] : []),
      `snapshots.dir=${snapshots.dir}`,
      `sources.old=${JSON.stringify(source)}`,
      'storage.internalShards=2',
      bridgesSetting([{ name: 'hub', address: `127.0.0.1:${far.mqtt}`, topics }]),
    ];
    this.site = new Site({ bin, sets, isAlone, startMs: START_TIMEOUT_MS });
    await this.site.start();
    for (const protocol of [http, kafka, amqp091]) await protocol.prepare(this.site);
    await this.#fill();
  }

  async stopNodes(): Promise<void> {
    await this.#consumer?.disconnect();
    await this.site?.stop();
  }

  async stop(): Promise<void> {
    await Promise.all([this.site?.stop(), this.source?.close()]);
    await this.#store?.close();
    this.deaf.close();
    await rm(this.folder, { recursive: true, force: true });
  }

  writeAtSource(topic: string): Promise<string> {
    return this.source.admin(1, 'POST', `topics/${topic}/records`, { records: [{ value: 'far' }] });
  }

  /** Waits until the answer, as text, matches. */
  shows(path: string, pattern: RegExp): Promise<void> {
    return until(`${path} to show ${pattern}`, async () => {
      const text = JSON.stringify(await this.site.api('GET', path));
      return pattern.test(text) || text;
    });
  }

  async #fill(): Promise<void> {
    const { site } = this;
    await site.api('PUT', `users/${NOBODY.user}`, { role: 'none', password: NOBODY.password });
    await site.api('PUT', 'quotas', { user: NOBODY.user, bytesIn: 1_000_000 });
    await site.createTopic('orders', { shards: 2 });
    const archive = { to: 'bucket', after: 1 };
    await site.createTopic('cold', site.isAlone ? { engine: 'bucket' } : {});
    await site.createTopic('archived', site.isAlone ? { segment: { ms: 1000 }, archive } : {});
    await site.createTopic('rows', { table: { to: 'directory', every: '1s' } });
    const records = [{ key: 'k', value: '{"id":1}', headers: [{ key: 'h', value: 'v' }] }];
    for (const topic of ['orders', 'cold', 'archived', 'rows'])
      await site.api('POST', `topics/${topic}/records`, { records });

    const session = { clientId: 'device', clean: false, properties: { sessionExpiryInterval: 3600 } };
    const device = await site.connect(mqtt, undefined, session);
    await device.subscribe('m/device/#');
    await device.publish('m/device/state', 'on', { retain: true });
    await device.message('m/device/state');
    await site.connect(mqtt, undefined, { clientId: 'kicked' });
    await site.connect(mqtt, undefined, { ...session, clientId: 'deleted' });

    const client = new Kafka({ brokers: [`127.0.0.1:${site.ports.kafka}`], logLevel: logLevel.NOTHING });
    this.#consumer = client.consumer({ groupId: 'readers', maxWaitTimeInMs: 500 });
    await this.#consumer.subscribe({ topic: 'orders', fromBeginning: true });
    await this.#consumer.run({ eachMessage: async () => {} });

    await this.shows('groups/readers', /"offset":1/);
    await this.shows('bridges', /"connected"/);
    await this.shows('/iceberg/v1/namespaces/topics/tables/rows', /"total-records":"1"/);
    if (site.isAlone) await this.shows('topics/archived', /"instance":"bucket","state":"SEALED"/);
    for (const topic of MIRRORED) await this.shows(`topics/${topic}/records`, /far/);
  }
}
