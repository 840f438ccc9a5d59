import { GetObjectCommand, ListMultipartUploadsCommand, paginateListObjectsV2, S3Client } from '@aws-sdk/client-s3';
import type { ArchiveManifest } from '@robustmq/core/internal/archive';
import type { S3Server } from '../../../support/servers/s3-server.ts';

export interface Segment {
  readonly base: number;
  readonly end: number;
  readonly object: string;
}

export interface BucketContents {
  /** The segments in the newest manifest. */
  readonly listed: readonly Segment[];
  /** All objects except the manifests and the ownership marker. */
  readonly objects: readonly string[];
  /** The objects with an unfinished multipart upload. */
  readonly uploads: readonly string[];
}

/** Reads a bucket directly, bypassing the nodes and the proxy. */
export async function readBucket(server: S3Server, Bucket: string): Promise<BucketContents> {
  const { endpoint, region, accessKeyId, secretAccessKey } = server;
  const credentials = { accessKeyId, secretAccessKey };
  const client = new S3Client({ endpoint, region, forcePathStyle: true, credentials });
  try {
    const keys: string[] = [];
    for await (const { Contents = [] } of paginateListObjectsV2({ client }, { Bucket }))
      keys.push(...Contents.flatMap(({ Key }) => Key ?? []));
    const Key = keys.findLast(isManifest);
    const manifest = Key === undefined ? undefined : await client.send(new GetObjectCommand({ Bucket, Key }));
    const { Uploads = [] } = await client.send(new ListMultipartUploadsCommand({ Bucket }));
    return {
      listed: manifest?.Body === undefined ? [] : segmentsIn(await manifest.Body.transformToString()),
      objects: keys.filter((key) => !isManifest(key) && !/^(medium$|lease\/)/.test(objectOf(key))).map(objectOf),
      uploads: Uploads.map((upload) => objectOf(upload.Key ?? '')),
    };
  } finally {
    client.destroy();
  }
}

export function isManifest(key: string): boolean {
  return objectOf(key).startsWith('manifest/');
}

/** The key without the cluster's folder. */
export function objectOf(key: string): string {
  return key.slice(key.indexOf('/') + 1);
}

/** Parses a manifest as docs/reference/features/archive-format.md describes it. */
export function segmentsIn(document: string): Segment[] {
  const { topics }: ArchiveManifest = JSON.parse(document.slice(0, document.indexOf('\n')));
  const segments = topics.flatMap(({ shards }) => shards).flatMap((shard) => shard.segments);
  return segments.map(({ base, end, place }) => ({ base, end, object: String(place.object) }));
}

/** The offset up to which the segments cover the log without a gap. */
export function coveredEnd(segments: readonly Segment[]): number {
  const sorted = segments.toSorted((a, b) => a.base - b.base);
  return sorted.reduce((covered, { base, end }) => (base <= covered ? Math.max(covered, end) : covered), 0);
}
