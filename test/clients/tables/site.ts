import { execFile } from 'node:child_process';
import { mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import type { LoadedTable, TableDescription } from '@robustmq/tables';
import { expect } from 'vitest';
import { ClusterNodes } from '../../support/cluster-nodes.ts';
import { BIN } from '../../support/server-process.ts';
import { eventually, until } from '../../support/wait.ts';
import { PythonClients, READERS_ENV, type S3Access, type TableAddress } from './python-clients.ts';
import { comparable, expectedRow, type Filter, matches, type NewRecord, type Row, sqlOf } from './rows.ts';

/** On a busy machine, a node has needed more than a minute. */
const START_TIMEOUT_MS = 180_000;
export const READERS: readonly (readonly [reader: string, way: 'catalog' | 'folder'])[] = (
  process.env.ROBUST_TEST_SPARK === '1' ? ['spark'] : ['pyiceberg', 'duckdb']
).flatMap((reader) => [
  [reader, 'catalog'],
  [reader, 'folder'],
]);

export interface SiteOptions {
  readonly isCluster?: boolean;
  /** The executable of an earlier release. */
  readonly bin?: string;
  readonly sets?: readonly string[];
  /** Its bucket `lake` becomes the engine instance `lake`. */
  readonly s3?: S3Access;
}

export interface ProduceOptions {
  readonly codec?: string;
  readonly transaction?: 'commit' | 'abort' | 'open' | undefined;
}

/** One node or three, with the clients that write their topics and read their tables. */
export class Site {
  readonly nodes: ClusterNodes;
  readonly python: PythonClients = new PythonClients();
  /** The node that gets Admin API and catalog requests. */
  asked = 1;
  readonly #folder: string;
  readonly #s3: S3Access | undefined;

  private constructor(folder: string, sets: readonly string[], { s3, bin }: SiteOptions) {
    this.nodes = new ClusterNodes({ folder, sets, bin, amqp: true, rocketmq: true, startMs: START_TIMEOUT_MS });
    this.#folder = folder;
    this.#s3 = s3;
  }

  static async start({ isCluster, sets = [], s3, bin }: SiteOptions = {}): Promise<Site> {
    const folder = await mkdtemp(join(tmpdir(), 'robust-tables-'));
    const site = new Site(folder, s3 ? [...sets, lakeOn(s3)] : sets, { s3, bin });
    try {
      await (isCluster ? site.nodes.begin() : site.nodes.beginAlone());
      await symlink(dirname(BIN), join(site.nodes.diskOf(1), 'bin'));
      await writeFile(join(folder, 'mosquitto_pub'), `-h 127.0.0.1\n-p ${site.nodes.portsOf(1).mqtt}\n`);
      return site;
    } catch (error) {
      await site.close();
      throw error;
    }
  }

  get brokers(): string {
    return this.nodes.ids.map((id) => `127.0.0.1:${this.nodes.portsOf(id).kafka}`).join();
  }

  get adminUrl(): string {
    return `http://127.0.0.1:${this.nodes.portsOf(this.asked).admin}`;
  }

  async api<T>(method: string, path: string, body?: object): Promise<T> {
    return JSON.parse((await this.nodes.admin(this.asked, method, path, body)) || 'null');
  }

  async createTopic(name: string, settings: object = {}): Promise<void> {
    await this.api('POST', 'topics', { name, settings: { table: { every: '1s' }, ...settings } });
  }

  /** Adds a version to the subject `TOPIC-value`. @returns the prefix of Confluent's wire format */
  async register(topic: string, schemaType: string, schema: string): Promise<Buffer> {
    const { id } = await this.api<{ id: number }>('POST', `/subjects/${topic}-value/versions`, { schemaType, schema });
    const prefix = Buffer.alloc(schemaType === 'PROTOBUF' ? 6 : 5);
    prefix.writeInt32BE(id, 1);
    return prefix;
  }

  async produce(topic: string, records: readonly NewRecord[], options: ProduceOptions = {}): Promise<void> {
    await this.python.call('kafka_client', 'produce', { brokers: this.brokers, topic, records, ...options });
  }

  describe(topic: string): Promise<TableDescription> {
    return this.api('GET', `tables/${topic}`);
  }

  /** The catalog's answer. */
  load(topic: string): Promise<{ 'metadata-location': string; metadata: LoadedTable['metadata'] }> {
    return this.api('GET', `/iceberg/v1/namespaces/topics/tables/${topic}`);
  }

  async untilTable(topic: string, isReady: (table: TableDescription) => boolean): Promise<void> {
    await until(`the table ${topic}, ${isReady}`, async () => {
      const table = await this.describe(topic);
      return isReady(table) || JSON.stringify({ ...table, columns: undefined });
    });
  }

  async addressOf(topic: string): Promise<TableAddress> {
    const { location = '' } = await this.describe(topic);
    return { topic, location, catalog: `${this.adminUrl}/iceberg`, s3: this.#s3 };
  }

  /** Waits until the table has this many rows, and its version hint, which follows each commit, is up to date. */
  async published(topic: string, count: number): Promise<TableAddress> {
    await this.untilTable(topic, ({ rows, location }) => rows >= count && location !== undefined);
    const table = await this.addressOf(topic);
    await eventually(() => this.python.call('read_pyiceberg', 'is_hint_current', { table }));
    return table;
  }

  /** Checks that a `read_committed` consumer reads `count` records, and that every reader returns exactly those. */
  async expectSameAsLog(topic: string, count: number, filters: readonly Filter[] = []): Promise<Row[]> {
    const table = await this.published(topic, count);
    const records = await this.python.call<Row[]>('kafka_client', 'consume', { brokers: this.brokers, topic });
    expect(records.length).toBe(count);
    const all = comparable(records.map(expectedRow));
    const selections = filters.map((filter) => all.filter((row) => matches(row, filter)));
    const trivial = filters.filter((_, at) => [0, count].includes(selections[at].length));
    expect(trivial, 'filters that select all rows or none').toEqual([]);
    const sql = [[], ...filters].map(sqlOf);
    for (const [reader, way] of READERS) {
      // Spark would need Hadoop's S3 connector for this
      if (reader === 'spark' && way === 'folder' && this.#s3) continue;
      const results = await this.python.call<Row[][]>(`read_${reader}`, 'scan', { table, way, filters: sql });
      for (const [at, expected] of [all, ...selections].entries())
        expect(comparable(results[at]), `${reader} by ${way} where ${sql[at]}`).toEqual(expected);
    }
    return all;
  }

  /** Runs a program as in a clone in which node 1 was started. The environment directs clients to this site. */
  async run(program: string, ...args: string[]): Promise<string> {
    const env = {
      ...READERS_ENV,
      PATH: `${dirname(BIN)}:${READERS_ENV.PATH}`,
      XDG_CONFIG_HOME: this.#folder,
      ROBUST_ADMIN_URL: this.adminUrl,
      AWS_ENDPOINT_URL: this.#s3?.endpoint,
      AWS_REGION: this.#s3?.region,
      AWS_ACCESS_KEY_ID: this.#s3?.accessKeyId,
      AWS_SECRET_ACCESS_KEY: this.#s3?.secretAccessKey,
    };
    return (await promisify(execFile)(program, args, { cwd: this.nodes.diskOf(1), env })).stdout;
  }

  async close(): Promise<void> {
    await Promise.all([this.python.close(), this.nodes.close()]);
    await rm(this.#folder, { recursive: true });
  }
}

function lakeOn({ endpoint, region, accessKeyId, secretAccessKey }: S3Access): string {
  return `engines.lake=${JSON.stringify({ use: 's3', bucket: 'lake', endpoint, region, accessKeyId, secretAccessKey })}`;
}
