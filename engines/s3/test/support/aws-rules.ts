import type { ServerResponse } from 'node:http';
import type { WireRequest } from './http-store.ts';

export interface AwsRulesOptions {
  /** The bucket has an Object Lock default retention, so every put needs a checksum. */
  readonly isLocked?: boolean;
  /** With `recently`, the existing objects have no version id. */
  readonly keepsVersions?: boolean | 'recently';
  /** As Cloudflare R2, which has no versioning. */
  readonly hasVersionIdOnPut?: boolean;
  /** The lifecycle rules as XML. If omitted, the bucket has no lifecycle configuration. */
  readonly lifecycle?: string;
  /** The bucket does not exist until it is created. */
  readonly isMissing?: boolean;
}

/** Documented S3 behaviour that the test servers lack. Consulted before the bucket answers. */
export class AwsRules {
  readonly #options: AwsRulesOptions;
  #isMissing: boolean;
  /** Keys that a lifecycle rule has moved to GLACIER. */
  readonly frozen = new Set<string>();
  /** The checksum algorithm that each upload announced, by key. */
  readonly #announced = new Map<string, unknown>();
  /** The permissions required by the requests so far. */
  readonly actions = new Set<string>();

  constructor(options: AwsRulesOptions = {}) {
    this.#options = options;
    this.#isMissing = options.isMissing === true;
  }

  /** @returns true if it sent a response */
  readonly interfere = (request: WireRequest, response: ServerResponse): boolean => {
    const { method, key, query, headers, body } = request;
    for (const action of actionsOf(request)) this.actions.add(action);
    const refuse = (status: number, code: string, message: string): true => {
      response.writeHead(status, { 'Content-Type': 'application/xml' });
      response.end(method === 'HEAD' ? undefined : `<Error><Code>${code}</Code><Message>${message}</Message></Error>`);
      return true;
    };
    if (key === '' && method === 'PUT') {
      this.#isMissing = false;
      response.end();
      return true;
    }
    if (this.#isMissing) return refuse(404, 'NoSuchBucket', 'The specified bucket does not exist');
    if (query.has('lifecycle')) {
      const { lifecycle } = this.#options;
      if (lifecycle === undefined) return refuse(404, 'NoSuchLifecycleConfiguration', 'There is none');
      response.end(`<LifecycleConfiguration>${lifecycle}</LifecycleConfiguration>`);
      return true;
    }
    if (method === 'GET' && this.frozen.has(key))
      return refuse(403, 'InvalidObjectState', "The operation is not valid for the object's storage class");
    if (query.has('uploads')) this.#announced.set(key, headers['x-amz-checksum-algorithm']);
    const checksum = Object.keys(headers).find((name) => /^x-amz-checksum-(?!algorithm|type)/.test(name));
    if (query.has('partNumber') && checksum !== undefined && this.#announced.get(key) === undefined)
      return refuse(400, 'InvalidRequest', 'Checksum Type mismatch occurred, expected checksum Type: null');
    if (this.#options.isLocked === true && method === 'PUT' && checksum === undefined && !headers['content-md5'])
      return refuse(400, 'InvalidRequest', 'Content-MD5 OR x-amz-checksum- HTTP header is required for Put requests');
    if (headers['x-amz-storage-class'] === 'GLACIER' && body.length > 0) this.frozen.add(key);
    const { keepsVersions = false, hasVersionIdOnPut = false } = this.#options;
    if (keepsVersions === true || (keepsVersions && method !== 'GET') || (hasVersionIdOnPut && method === 'PUT'))
      response.setHeader('x-amz-version-id', 'a-version');
    if (keepsVersions && method === 'DELETE') response.setHeader('x-amz-delete-marker', 'true');
    return false;
  };
}

function actionsOf({ method, key, query, headers }: WireRequest): string[] {
  if (key === '') {
    if (method === 'PUT') return ['s3:CreateBucket'];
    return [query.has('lifecycle') ? 's3:GetLifecycleConfiguration' : 's3:ListBucket'];
  }
  if (method === 'DELETE') return [query.has('uploadId') ? 's3:AbortMultipartUpload' : 's3:DeleteObject'];
  if (method === 'GET' || method === 'HEAD') return ['s3:GetObject'];
  return [
    's3:PutObject',
    ...(headers['x-amz-tagging'] === undefined ? [] : ['s3:PutObjectTagging']),
    // reads and multipart uploads also need kms:Decrypt
    ...(headers['x-amz-server-side-encryption'] === 'aws:kms' ? ['kms:GenerateDataKey', 'kms:Decrypt'] : []),
  ];
}
