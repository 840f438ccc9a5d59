import { paginateListObjectsV2, S3Client } from '@aws-sdk/client-s3';
import { PythonClients, type TableAddress } from '../../test/clients/tables/python-clients.ts';
import type { S3Server } from '../../test/support/servers/s3-server.ts';
import { until } from '../../test/support/wait.ts';
import { TABLE_TOPICS } from './nodes.ts';
import type { Written } from './sequence.ts';
import type { Tally } from './tally.ts';

/**
 * Six commits a minute add four objects each, which remain for two to three minutes. About 50 more files and manifests
 * may wait to be merged. Without upkeep, a table passes this limit in under ten minutes.
 */
const MAX_OBJECTS_PER_TABLE = 200;
/** Segments are due for the cold tier after five minutes. */
const COLD_TIER_MINUTES = 15;

/** Checks what the nodes have written to the S3 server. */
export class StoreCheck {
  readonly #s3: S3Server;
  readonly #client: S3Client;
  readonly #admin: string;
  readonly #tally: Tally;

  constructor(s3: S3Server, adminPort: number, tally: Tally) {
    const { endpoint, region, accessKeyId, secretAccessKey } = s3;
    this.#s3 = s3;
    this.#client = new S3Client({
      endpoint,
      region,
      forcePathStyle: true,
      credentials: { accessKeyId, secretAccessKey },
    });
    this.#admin = `http://127.0.0.1:${adminPort}`;
    this.#tally = tally;
  }

  /** @returns the counts, for the progress line */
  async checkObjects(minute: number): Promise<string> {
    const keys = await this.#keys('lake');
    const counts = TABLE_TOPICS.map((topic) => keys.filter((key) => key.includes(`tables/${topic}/`)).length);
    if (Math.max(...counts) > MAX_OBJECTS_PER_TABLE)
      this.#tally.failed('tables', `${counts.join('/')} objects, and the limit is ${MAX_OBJECTS_PER_TABLE} each`);
    const cold = (await this.#keys('cold')).filter((key) => key.includes('/seg/')).length;
    if (minute === COLD_TIER_MINUTES && cold === 0) this.#tally.failed('tiers', 'no segment has reached the cold tier');
    return `table objects ${counts.join('/')}, cold segments ${cold}`;
  }

  /** Checks with DuckDB that each acknowledged message is in its table exactly once. */
  async checkRows(all: readonly Written[]): Promise<void> {
    const python = new PythonClients();
    for (const written of all)
      await this.#checkWritten(python, written).catch((error) => this.#tally.failed(`table ${written.topic}`, error));
    await python.close();
  }

  async #checkWritten(python: PythonClients, written: Written): Promise<void> {
    const { topic, where, count, unacknowledged = [], mayRepeat } = written;
    const sql = `
      SELECT count(*) AS total, count(DISTINCT (shard, "offset")) AS offsets, count(DISTINCT n) AS numbers,
        count(DISTINCT n) FILTER (n < ${count} AND NOT list_contains([${unacknowledged}], n)) AS found
      FROM (SELECT *, split_part(decode(value), ' ', 1)::BIGINT AS n FROM records WHERE ${where})`;
    const request = { table: await this.#caughtUp(topic), way: 'catalog', statements: [sql] };
    const [[counts]] = await python.call<Record<string, number>[][]>('read_duckdb', 'query', request);
    const acknowledged = count - unacknowledged.length;
    const repeated = counts.total - Math.min(counts.offsets, mayRepeat ? Infinity : counts.numbers);
    const name = `table ${topic} where ${where}`;
    console.log(`${name}: ${counts.found} of ${acknowledged} acknowledged messages, ${repeated} repeated`);
    this.#tally.lost(name, acknowledged - counts.found);
    if (repeated > 0) this.#tally.failed(name, `${repeated} rows are repeated`);
    if (acknowledged === 0) this.#tally.failed(name, 'nothing was acknowledged');
  }

  async #caughtUp(topic: string): Promise<TableAddress> {
    const describe = async () => await (await fetch(`${this.#admin}/api/v1/tables/${topic}`)).json();
    await until(`the table ${topic} to catch up`, async () => {
      const table = await describe();
      return table.lag === 0 || JSON.stringify(table);
    });
    return { topic, location: (await describe()).location, catalog: `${this.#admin}/iceberg`, s3: this.#s3 };
  }

  async #keys(bucket: string): Promise<string[]> {
    const keys: string[] = [];
    for await (const { Contents = [] } of paginateListObjectsV2({ client: this.#client }, { Bucket: bucket }))
      keys.push(...Contents.map(({ Key = '' }) => Key));
    return keys;
  }
}
