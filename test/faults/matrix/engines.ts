/** The engines that topics are moved between. This is the only place that lists them. */
import { join } from 'node:path';
import { type Azurite, accountSettings, startAzurite } from '../../support/servers/azurite.ts';
import { type HdfsServer, startHdfs } from '../../support/servers/hdfs-server.ts';
import { POSTGRES_ENGINE, type PostgresServer, startPostgres } from '../../support/servers/postgres.ts';
import { type S3Server, startMinio } from '../../support/servers/s3-server.ts';

const EXAMPLES = join(import.meta.dirname, '../../../examples');
/** The journal with three disks inside a single node, so a kill hits all of them. */
const THREE_REPLICAS = join(import.meta.dirname, '../../../engines/journal/test/ensemble.ts');

export interface MatrixEngine {
  /** Also the name of its instance. */
  readonly name: string;
  /** As the engine declares it. */
  readonly durability: 'none' | 'fsync' | 'pipeline' | 'quorum' | 'object-store';
  /** The settings of the engine's instance. `place` is a bucket, folder or table name that only this node uses. */
  settings(stores: Stores, place: string): Promise<Readonly<Record<string, unknown>>>;
}

export const ENGINES: readonly MatrixEngine[] = [
  { name: 'memory', durability: 'none', settings: async () => ({ use: 'memory' }) },
  { name: 'local-file', durability: 'fsync', settings: async () => ({ use: 'local-file' }) },
  { name: 'journal', durability: 'quorum', settings: async () => ({ use: THREE_REPLICAS }) },
  { name: 's3', durability: 'object-store', settings: (stores, place) => stores.bucket(place) },
  { name: 'azure', durability: 'object-store', settings: (stores, place) => stores.container(place) },
  { name: 'hdfs', durability: 'pipeline', settings: (stores, place) => stores.folder(place) },
  { name: 'sqlite', durability: 'fsync', settings: async () => ({ use: join(EXAMPLES, 'robust-engine-sqlite') }) },
  { name: 'level', durability: 'fsync', settings: async () => ({ use: join(EXAMPLES, 'robust-engine-level') }) },
  { name: 'postgres', durability: 'fsync', settings: (stores, place) => stores.table(place) },
];

export interface Pair {
  readonly from: MatrixEngine;
  readonly to: MatrixEngine;
}

/** Every ordered pair. */
export function pairsOf(members: readonly MatrixEngine[]): Pair[] {
  return members.flatMap((from) => members.filter((to) => to !== from).map((to) => ({ from, to })));
}

const DURABILITY_RANK: Readonly<Record<MatrixEngine['durability'], number>> = {
  none: 0,
  fsync: 1,
  pipeline: 1,
  quorum: 2,
  'object-store': 2,
};

/** Stored data follows a topic only to an engine that is at least as durable (docs/reference/features/topics.md). */
export function dataFollows({ from, to }: Pair): boolean {
  return DURABILITY_RANK[to.durability] >= DURABILITY_RANK[from.durability];
}

/** The real stores, each started when it is first needed. */
export class Stores {
  #minio: Promise<S3Server> | undefined;
  #azurite: Promise<Azurite> | undefined;
  #hdfs: Promise<HdfsServer> | undefined;
  #postgres: Promise<PostgresServer> | undefined;

  async bucket(name: string): Promise<Readonly<Record<string, unknown>>> {
    this.#minio ??= startMinio();
    const minio = await this.#minio;
    await minio.createBucket(name);
    const { endpoint, region, accessKeyId, secretAccessKey } = minio;
    return { use: 's3', bucket: name, endpoint, region, accessKeyId, secretAccessKey, flushIntervalMs: 50 };
  }

  async container(name: string): Promise<Readonly<Record<string, unknown>>> {
    this.#azurite ??= startAzurite();
    const account = accountSettings(await this.#azurite);
    return { use: 'azure', container: name, createContainer: true, ...account, flushIntervalMs: 50 };
  }

  async folder(name: string): Promise<Readonly<Record<string, unknown>>> {
    this.#hdfs ??= startHdfs();
    const nameNodes = (await this.#hdfs).nameNodes.map(({ httpAddress }) => httpAddress);
    return { use: 'hdfs', nameNodes, path: `/${name}`, user: 'hdfs', flushIntervalMs: 50 };
  }

  async table(name: string): Promise<Readonly<Record<string, unknown>>> {
    this.#postgres ??= startPostgres();
    return { use: POSTGRES_ENGINE, ...(await this.#postgres).login, table: name };
  }

  async stop(): Promise<void> {
    for (const store of [this.#minio, this.#azurite, this.#hdfs, this.#postgres]) await (await store)?.stop();
  }
}
