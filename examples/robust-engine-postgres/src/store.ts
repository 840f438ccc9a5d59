import { readFile } from 'node:fs/promises';
import type { Change, Condition, KeyValueStore } from '@robustmq/engine-key-value';
import { escapeIdentifier, escapeLiteral, Pool, type PoolConfig } from 'pg';

export interface Settings extends Pick<PoolConfig, 'host' | 'port' | 'user' | 'password' | 'database' | 'ssl'> {
  readonly authorities?: string;
  readonly table: string;
  readonly requestTimeoutMs: number;
}

const BYTEA_OID = 17;
/** Scan the index even if the statistics date from an empty table. Release the locks of a node that has vanished. */
const TUNING = ['enable_seqscan=off', 'enable_bitmapscan=off', 'tcp_keepalives_idle=5', 'tcp_keepalives_interval=1'];

export async function openStore({ table: name, requestTimeoutMs, ...connection }: Settings): Promise<KeyValueStore> {
  const table = escapeIdentifier(name);
  let isPooled = false;
  const pool = new Pool({
    ...connection,
    ...(connection.authorities && { ssl: { ca: await readFile(connection.authorities) } }),
    // Without these timeouts, connections that hang would fill the pool.
    connectionTimeoutMillis: requestTimeoutMs,
    query_timeout: requestTimeoutMs,
    async onConnect(client) {
      // A pooler invents the process id. It shares sessions, so they must keep no settings or prepared statements.
      isPooled ||= (await client.query('SELECT pg_backend_pid() id')).rows[0].id !== Reflect.get(client, 'processID');
      if (!isPooled) await client.query(`SET statement_timeout=${requestTimeoutMs}; SET ${TUNING.join('; SET ')}`);
    },
  });
  pool.on('error', () => {}); // an idle connection broke, and the pool will open another
  try {
    await createTable(pool, table);
    assertDurable((await pool.query(risksQuery(table))).rows.map(({ risk }) => risk));
  } catch (error) {
    await pool.end();
    throw error;
  }
  return {
    get: async (key) => (await pool.query(`SELECT value FROM ${table} WHERE key = $1`, [key])).rows[0]?.value,
    async range({ gte, lt, limit }) {
      const text = `SELECT key, value FROM ${table} WHERE key >= $1 AND key < $2 ORDER BY key LIMIT $3`;
      return (await pool.query<[Buffer, Buffer]>({ text, values: [gte, lt, limit], rowMode: 'array' })).rows;
    },
    batch: (changes, condition) => batch(pool, table, isPooled, changes, condition),
    async clear({ gte, lt }) {
      // Deletes in parts, so that a large segment cannot time out and roll back on every attempt.
      const text = `
        WITH part AS (SELECT key FROM ${table} WHERE key >= $1 AND key < $2 ORDER BY key LIMIT 256),
          del AS (DELETE FROM ${table} WHERE key = ANY (ARRAY (TABLE part)))
        SELECT key FROM part ORDER BY key DESC LIMIT 1`;
      let from: Buffer | undefined = gte;
      while (from !== undefined) from = (await pool.query(text, [from, lt])).rows[0]?.key;
    },
    close: () => pool.end(),
  };
}

async function createTable(pool: Pool, table: string): Promise<void> {
  if ((await pool.query('SELECT to_regclass($1) AS id', [table])).rows[0].id !== null) return;
  // The lock serializes nodes that start together. EXTERNAL turns off PostgreSQL's slow compression.
  await pool.query(`
    SELECT pg_advisory_xact_lock(hashtext(${escapeLiteral(table)}));
    CREATE TABLE IF NOT EXISTS ${table} (key bytea PRIMARY KEY, value bytea NOT NULL);
    ALTER TABLE ${table} ALTER value SET STORAGE EXTERNAL`);
}

/** Selects the reasons why a commit could be lost. Every batch checks them, because a reload can change settings. */
function risksQuery(table: string): string {
  return `
    SELECT name || ' is off' AS risk FROM unnest('{fsync,synchronous_commit,full_page_writes}'::text[]) name
      WHERE current_setting(name) = 'off'
    UNION ALL SELECT 'the table is unlogged' FROM pg_class
      WHERE oid = ${escapeLiteral(table)}::regclass AND relpersistence <> 'p'`;
}

function assertDurable(risks: readonly string[]): void {
  if (risks.length > 0) throw new Error(`commits are not durable while ${risks.join(' and ')} in PostgreSQL`);
}

/** One statement, which is atomic and takes one round trip. It changes nothing unless `guard` returns a row. */
async function batch(pool: Pool, table: string, isPooled: boolean, changes: readonly Change[], condition?: Condition) {
  const puts = changes.filter((change) => change.type === 'put');
  const guarded = puts.find(({ key }) => condition?.key.equals(key));
  const others = puts.filter((put) => put !== guarded);
  const deleted = changes.filter(({ type }) => type === 'del').map(({ key }) => key);
  const values = [others.map(({ key }) => key), others.map(({ value }) => value), deleted].map(encodeArray);
  if (guarded) values.push(guarded.key, guarded.value);
  if (condition?.value) values.push(condition.value);

  // Writing the condition's row locks it, so a concurrent batch waits and then finds that its condition has failed.
  const guards = {
    always: 'SELECT FROM durable',
    ifAbsent: `INSERT INTO ${table} SELECT $4, $5 FROM durable ON CONFLICT DO NOTHING RETURNING 1`,
    ifEqual: `UPDATE ${table} AS t SET value = $5 FROM durable WHERE key = $4 AND value = $6 RETURNING 1`,
  };
  const name = condition === undefined ? 'always' : condition.value === undefined ? 'ifAbsent' : 'ifEqual';
  const text = `
    WITH risks AS (${risksQuery(table)}),
      durable AS (SELECT WHERE NOT EXISTS (TABLE risks)),
      guard AS (${guards[name]}),
      put AS (INSERT INTO ${table} AS t SELECT unnest($1::bytea[]), unnest($2::bytea[]) FROM guard
        ON CONFLICT (key) DO UPDATE SET value = excluded.value),
      del AS (DELETE FROM ${table} WHERE key = ANY ($3::bytea[]) AND EXISTS (TABLE guard))
    SELECT ARRAY (TABLE risks) AS risks, EXISTS (TABLE guard) AS applied`;
  const [{ risks, applied }] = (await pool.query({ ...(!isPooled && { name }), text, values })).rows;
  assertDurable(risks);
  return applied;
}

/** Encodes a `bytea[]` in PostgreSQL's binary format. `pg` would send hexadecimal text of twice the size. */
function encodeArray(items: readonly Buffer[]): Buffer {
  const header = [1, 0, BYTEA_OID, items.length, 1]; // dimensions, has nulls, element type, length, first index
  const bytes = Buffer.allocUnsafe(items.reduce((sum, item) => sum + 4 + item.length, 4 * header.length));
  let offset = 0;
  for (const field of header) offset = bytes.writeInt32BE(field, offset);
  for (const item of items) {
    offset = bytes.writeInt32BE(item.length, offset);
    offset += item.copy(bytes, offset);
  }
  return bytes;
}
