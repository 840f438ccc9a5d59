import { execFile } from 'node:child_process';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { paginateListObjectsV2, S3Client } from '@aws-sdk/client-s3';
import type { S3Server } from '../../../test/support/servers/s3-server.ts';

const BIN = join(import.meta.dirname, '../../../bin/robust-server');
const run = promisify(execFile);

interface ArchiveListing {
  readonly topics: readonly {
    readonly shards: readonly { readonly segments: readonly { place: { object: string } }[] }[];
  }[];
}

interface TopicDescription {
  readonly shards: readonly { readonly segments: readonly { id: string; instance: string }[] }[];
}

/**
 * Lists objects in the bucket that hold no segment of the topics, excluding the marker object, manifests and probes.
 * Reads only the bucket.
 */
export async function orphanObjects(
  server: S3Server,
  bucket: string,
  cwd: string,
  topics: string[],
): Promise<string[]> {
  const named = new Set<string>();
  for (const topic of topics) {
    const { stdout } = await run(BIN, ['archive', 'ls', topic, '--json', '-c', 'robust.yaml'], {
      cwd,
      maxBuffer: 1 << 28,
    });
    const listed = JSON.parse(stdout) as ArchiveListing;
    for (const { shards } of listed.topics)
      for (const { segments } of shards) for (const { place } of segments) named.add(place.object);
  }
  const { endpoint, region, accessKeyId, secretAccessKey } = server;
  const client = new S3Client({
    endpoint,
    region,
    forcePathStyle: true,
    credentials: { accessKeyId, secretAccessKey },
  });
  const strays: string[] = [];
  for await (const page of paginateListObjectsV2({ client }, { Bucket: bucket }))
    for (const { Key = '' } of page.Contents ?? []) {
      const name = Key.slice(Key.indexOf('/') + 1);
      if (!named.has(name) && !/^(medium$|lease\/|manifest\/|probe\/)/.test(name)) strays.push(name);
    }
  client.destroy();
  return strays;
}

/**
 * Lists unfinished multipart uploads that hold at least one part. An upload that was interrupted before Meta recorded
 * it has no parts and costs nothing. MinIO lists uploads only for a known key, so this reads its disk:
 * `.minio.sys/multipart/<key's hash>/<upload>/.../part.1`.
 * @throws if MinIO has no such directory, because nothing was checked
 */
export async function orphanUploads(directory: string): Promise<string[]> {
  const root = join(directory, '.minio.sys/multipart');
  const files: string[] = [];
  for (const folder of await readdir(root)) files.push(...(await filesBelow(root, folder)));
  return files.filter((file) => /\/part\.\d+$/.test(file)).map((file) => `upload ${file}`);
}

/** Tolerates a folder that is deleted while it is being listed. */
async function filesBelow(root: string, folder: string): Promise<string[]> {
  const entries = await readdir(join(root, folder), { withFileTypes: true }).catch(ignoreMissing);
  const found = entries.map(async (entry) => {
    const name = `${folder}/${entry.name}`;
    return entry.isDirectory() ? await filesBelow(root, name) : [name];
  });
  return (await Promise.all(found)).flat();
}

function ignoreMissing(error: NodeJS.ErrnoException): [] {
  if (error.code === 'ENOENT' || error.code === 'ENOTDIR') return [];
  throw error;
}

/** Lists segment files in the topics' local engine that belong to no topic. */
export async function orphanFiles(admin: number, directory: string): Promise<string[]> {
  const ids = new Set<string>();
  const names = (await get<{ topics: { name: string }[] }>(admin, 'topics?internal=true')).topics;
  for (const { name } of names)
    for (const { segments } of (await get<TopicDescription>(admin, `topics/${name}`)).shards)
      for (const { id, instance } of segments) if (instance === 'local') ids.add(id);
  const files = await readdir(directory);
  return files.filter((file) => !ids.has(file.slice(0, file.indexOf('.'))));
}

export interface ArchiveAmounts {
  readonly waiting: number;
  readonly archivedBytes: number;
  readonly copies: number;
}

export async function archiveAmounts(admin: number): Promise<ArchiveAmounts> {
  interface Amounts {
    readonly waiting: { segments: number };
    readonly archived: { bytes: number };
    readonly copies: { segments: number };
  }
  const { shards } = await get<{ shards: Amounts[] }>(admin, 'archive');
  const sum = (of: (shard: Amounts) => number) => shards.reduce((total, shard) => total + of(shard), 0);
  return {
    waiting: sum(({ waiting }) => waiting.segments),
    archivedBytes: sum(({ archived }) => archived.bytes),
    copies: sum(({ copies }) => copies.segments),
  };
}

async function get<T>(admin: number, path: string): Promise<T> {
  const reply = await fetch(`http://127.0.0.1:${admin}/api/v1/${path}`);
  if (!reply.ok) throw new Error(`${path}: ${reply.status} ${await reply.text()}`);
  return (await reply.json()) as T;
}
