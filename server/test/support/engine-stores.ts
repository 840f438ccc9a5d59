import { systemClock, systemRandom } from '@robustmq/core';
import { Bucket } from '../../../engines/objects/test/support/bucket.ts';
import { HttpStore } from '../../../engines/s3/test/support/http-store.ts';

export interface TestStore {
  readonly endpoint: string;
  /** The access key ids that it accepts. */
  readonly keys: Set<string>;
  deniesListing: boolean;
  /** The next request whose URL matches fails. */
  failsOnce?: RegExp;
  /** Writes of keys with this text fail. */
  refuses?: string;
  /** The access key id of each request. */
  usedKeys(): string[];
  objects(): string[];
  readonly bucket: Bucket;
}

/** Runs an S3 store on loopback with one bucket, `archive`, and no GLACIER_IR. At first it accepts the key `first`. */
export async function withStore<T>(run: (store: TestStore) => Promise<T>): Promise<T> {
  const bucket = new Bucket({ clock: systemClock, random: systemRandom });
  const keys = new Set(['first']);
  const keyOf = ({ headers }): string => /Credential=([^/]*)/.exec(headers.authorization ?? '')?.[1] ?? '';
  const server = await HttpStore.start({
    bucket,
    interfere(request, response) {
      const refuse = (status: number, code: string): boolean => {
        response.writeHead(status).end(`<Error><Code>${code}</Code><Message>${code}</Message></Error>`);
        return true;
      };
      if (!keys.has(keyOf(request))) return refuse(403, 'InvalidAccessKeyId');
      if (store.refuses && response.req.method === 'PUT' && response.req.url?.includes(store.refuses))
        return refuse(400, 'InvalidRequest');
      if (store.failsOnce?.test(decodeURIComponent(response.req.url ?? ''))) {
        store.failsOnce = undefined;
        return refuse(400, 'InvalidRequest');
      }
      if (store.deniesListing && response.req.url?.includes('list-type')) return refuse(403, 'AccessDenied');
      if (request.headers['x-amz-storage-class'] === 'GLACIER_IR') return refuse(400, 'InvalidStorageClass');
      return /^\/archive([/?]|$)/.test(response.req.url ?? '') ? false : refuse(404, 'NoSuchBucket');
    },
  });
  const store: TestStore = {
    endpoint: server.endpoint,
    keys,
    bucket,
    deniesListing: false,
    usedKeys: () => server.requests.map(keyOf),
    objects: () => [...bucket.objects.keys()],
  };
  try {
    return await run(store);
  } finally {
    await server.close();
  }
}

/** The settings that connect to the store. They always have keys, so that the SDK looks for no others. */
export function connectionTo({ endpoint }: TestStore, key = 'first'): Record<string, unknown> {
  return { use: 's3', endpoint, accessKeyId: key, secretAccessKey: `hidden-${key}`, flushIntervalMs: 5 };
}
