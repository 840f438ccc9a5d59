import type { IncomingMessage } from 'node:http';

export type S3Kind =
  | 'PUT'
  | 'PART'
  | 'GET'
  | 'HEAD'
  | 'LIST'
  | 'DELETE'
  | 'DELETE-MANY'
  | 'MULTIPART-BEGIN'
  | 'MULTIPART-END'
  | 'MULTIPART-ABORT'
  | 'BUCKET';

export interface S3Request {
  readonly kind: S3Kind;
  readonly bucket: string;
  /** For a LIST, the requested prefix. Empty for a request on a bucket. */
  readonly key: string;
  /** The body size from Content-Length. */
  readonly bytes: number;
}

/**
 * Classifies a request from its request line and headers. Supports only path-style addresses, which is what the tests
 * use.
 */
export function s3Request({ method = 'GET', url = '/', headers }: IncomingMessage): S3Request {
  const { pathname, searchParams } = new URL(url, 'http://s3.invalid');
  const [, bucket = '', path = ''] = /^\/([^/]*)\/?(.*)$/.exec(pathname) ?? [];
  const kind = kindOf(method, path !== '', searchParams);
  const key = kind === 'LIST' ? (searchParams.get('prefix') ?? '') : decodeURIComponent(path);
  return { kind, bucket, key, bytes: Number(headers['content-length'] ?? 0) };
}

function kindOf(method: string, ofObject: boolean, query: URLSearchParams): S3Kind {
  if (!ofObject) {
    if (method === 'GET' && !query.has('location')) return query.has('lifecycle') ? 'GET' : 'LIST';
    return method === 'POST' && query.has('delete') ? 'DELETE-MANY' : 'BUCKET';
  }
  const ofUpload = query.has('uploadId');
  if (method === 'PUT') return ofUpload ? 'PART' : 'PUT';
  if (method === 'POST') return ofUpload ? 'MULTIPART-END' : 'MULTIPART-BEGIN';
  if (method === 'DELETE') return ofUpload ? 'MULTIPART-ABORT' : 'DELETE';
  return method === 'HEAD' ? 'HEAD' : 'GET';
}
