import { Agent as HttpAgent } from 'node:http';
import { Agent as HttpsAgent } from 'node:https';
import type {
  BucketLocationConstraint,
  GetObjectCommandOutput,
  PutObjectCommandInput,
  S3Client,
  S3ClientConfig,
  ServerSideEncryption,
  StorageClass,
} from '@aws-sdk/client-s3';
import type { Clock } from '@robustmq/core';
import type { CallOptions, ListOptions, ObjectInfo, ObjectStore, PutOptions } from '@robustmq/engine-objects';
import {
  COMPLETION_MS,
  checkRange,
  checkTail,
  maxConnections,
  readBody,
  StoreError,
  toSingleBuffer,
  withDeadline,
} from '@robustmq/engine-objects';
import type { S3Settings } from '../settings.ts';
import { BucketTraits } from './bucket-traits.ts';
import { DEFAULT_REGION, headOrAbsent, ignoreAlreadyOwned, ignoreNotFound, noResult, storeError } from './classify.ts';
import { credentialsOf } from './credentials.ts';
import type { LifecycleRule } from './lifecycle.ts';
import { type ListResponse, skipEmptyPages } from './pages.ts';
import type { S3Store } from './s3-store.ts';

type Sdk = typeof import('@aws-sdk/client-s3');

/** Implements the store on `@aws-sdk/client-s3`, which is loaded on first use. */
export async function openAwsStore(settings: S3Settings, clock: Clock, current?: () => S3Settings): Promise<S3Store> {
  const sdk = await import('@aws-sdk/client-s3');
  const { endpoint, region } = settings;
  const sockets = maxConnections(settings);
  const agents = {
    httpAgent: new HttpAgent({ keepAlive: true, maxSockets: sockets }),
    httpsAgent: new HttpsAgent({ keepAlive: true, maxSockets: sockets }),
  };
  const config: S3ClientConfig = {
    region,
    // no retries in the SDK: the caller that retries must know what may have been applied
    maxAttempts: 1,
    // the library adds to this value and passes it to a Node timer, which fires immediately from 2^31 ms on
    requestHandler: { ...agents, connectionTimeout: Math.min(settings.requestTimeoutMs, 2 ** 30) },
    forcePathStyle: settings.pathStyle ?? endpoint !== undefined,
    credentials: Object.assign(await credentialsOf(settings, clock, current), { memoized: true }),
    // `Expect: 100-continue` would cost a round trip for every large body
    expectContinueHeader: false,
    ...(endpoint === undefined ? {} : { endpoint }),
    // the signature already covers the body, and reads are verified by the engine's own checksums. Stores other than
    // AWS support only some checksums, and a part must not have one that its upload was not begun with.
    requestChecksumCalculation: 'WHEN_REQUIRED',
    responseChecksumValidation: 'WHEN_REQUIRED',
  };
  return new AwsStore(sdk, new sdk.S3Client(config), settings, clock, () => {
    agents.httpAgent.destroy();
    agents.httpsAgent.destroy();
  });
}

class AwsStore implements S3Store {
  readonly where: string;
  readonly #sdk: Sdk;
  readonly #client: S3Client;
  readonly #settings: S3Settings;
  readonly #clock: Clock;
  readonly #closeSockets: () => void;
  readonly #bucketTraits = new BucketTraits();

  constructor(sdk: Sdk, client: S3Client, settings: S3Settings, clock: Clock, closeSockets: () => void) {
    this.#sdk = sdk;
    this.#client = client;
    this.#settings = settings;
    this.#clock = clock;
    this.#closeSockets = closeSockets;
    this.where = `${settings.endpoint ?? `AWS ${settings.region}`}, bucket ${settings.bucket}`;
  }

  get keepsVersions(): boolean {
    return this.#bucketTraits.keepsVersions;
  }

  async put(key: string, body: readonly Uint8Array[], options: PutOptions): Promise<void> {
    const { PutObjectCommand } = this.#sdk;
    const input = { ...this.#newObject(key, options), Body: toSingleBuffer(body) };
    await this.#bucketTraits.send(input.Body, (ContentMD5) =>
      this.#call(`PUT ${key}`, options, (abortSignal) =>
        this.#client.send(new PutObjectCommand({ ...input, ContentMD5 }), { abortSignal }),
      ),
    );
  }

  async getRange(key: string, at: number, bytes: number, options: CallOptions = {}): Promise<Uint8Array> {
    const range = `bytes=${at}-${at + bytes - 1}`;
    return await this.#get(key, range, options, async (output) => {
      checkRange({ status: output.$metadata.httpStatusCode, contentRange: output.ContentRange }, { at, bytes }, key);
      return await readBody(bodyOf(output), bytes, bytes, key);
    });
  }

  async getTail(
    key: string,
    bytes: number,
    options: CallOptions = {},
  ): Promise<{ readonly bytes: Uint8Array; readonly size: number }> {
    return await this.#get(key, `bytes=-${bytes}`, options, async (output) => {
      const body = await readBody(bodyOf(output), output.ContentLength, bytes, key);
      const response = { status: output.$metadata.httpStatusCode, contentRange: output.ContentRange };
      return { bytes: body, size: checkTail(response, body.length, key) };
    });
  }

  async head(key: string, options: CallOptions = {}): Promise<ObjectInfo | undefined> {
    const { HeadObjectCommand } = this.#sdk;
    const output = await headOrAbsent(
      this.#call(`HEAD ${key}`, options, (abortSignal) =>
        this.#client.send(new HeadObjectCommand({ Bucket: this.#settings.bucket, Key: key }), { abortSignal }),
      ),
    );
    return output && { bytes: output.ContentLength ?? 0, uid: output.Metadata?.uid };
  }

  list(options: ListOptions): ReturnType<ObjectStore['list']> {
    return skipEmptyPages(options.prefix, (token) => this.#page(options, token));
  }

  async #page(options: ListOptions, token: string | undefined): Promise<ListResponse> {
    const { ListObjectsV2Command } = this.#sdk;
    const { prefix, after, limit, delimiter } = options;
    const input = {
      Bucket: this.#settings.bucket,
      Prefix: prefix,
      MaxKeys: limit,
      ContinuationToken: token,
      ...(after === undefined ? {} : { StartAfter: after }),
      ...(delimiter === undefined ? {} : { Delimiter: delimiter }),
    };
    const output = await this.#call(`LIST ${prefix}`, options, (abortSignal) =>
      this.#client.send(new ListObjectsV2Command(input), { abortSignal }),
    );
    if (output.IsTruncated === undefined && output.Name === undefined) throw noResult(`LIST ${prefix}`);
    return {
      objects: (output.Contents ?? []).map(({ Key = '', Size = 0, LastModified }) => ({
        key: Key,
        bytes: Size,
        putAt: LastModified?.getTime() ?? 0,
      })),
      prefixes: (output.CommonPrefixes ?? []).map(({ Prefix = '' }) => Prefix),
      more: output.IsTruncated === true,
      next: output.NextContinuationToken,
    };
  }

  async delete(key: string, options: CallOptions = {}): Promise<void> {
    const { DeleteObjectCommand } = this.#sdk;
    await ignoreNotFound(
      this.#call(`DELETE ${key}`, options, async (abortSignal) => {
        const command = new DeleteObjectCommand({ Bucket: this.#settings.bucket, Key: key });
        const output = await this.#client.send(command, { abortSignal });
        if (output.DeleteMarker === true) this.#bucketTraits.noteVersion(output.VersionId);
      }),
    );
  }

  async beginUpload(key: string, options: PutOptions): Promise<string> {
    const { CreateMultipartUploadCommand } = this.#sdk;
    const output = await this.#call(`begin upload of ${key}`, options, (abortSignal) =>
      this.#client.send(new CreateMultipartUploadCommand(this.#newObject(key, options)), { abortSignal }),
    );
    if (output.UploadId === undefined) throw noResult(`begin upload of ${key}`);
    return output.UploadId;
  }

  async putPart(
    key: string,
    upload: string,
    part: number,
    body: readonly Uint8Array[],
    options: CallOptions = {},
  ): Promise<string> {
    const { UploadPartCommand } = this.#sdk;
    const input = {
      Bucket: this.#settings.bucket,
      Key: key,
      UploadId: upload,
      PartNumber: part,
      Body: toSingleBuffer(body),
    };
    const output = await this.#bucketTraits.send(input.Body, (ContentMD5) =>
      this.#call(`PUT part ${part} of ${key}`, options, (abortSignal) =>
        this.#client.send(new UploadPartCommand({ ...input, ContentMD5 }), { abortSignal }),
      ),
    );
    return output.ETag ?? '';
  }

  async completeUpload(
    key: string,
    upload: string,
    parts: readonly string[],
    options: CallOptions = {},
  ): Promise<void> {
    const { CompleteMultipartUploadCommand } = this.#sdk;
    const input = {
      Bucket: this.#settings.bucket,
      Key: key,
      UploadId: upload,
      MultipartUpload: { Parts: parts.map((ETag, i) => ({ ETag, PartNumber: i + 1 })) },
    };
    const what = `complete upload of ${key}`;
    const output = await this.#call(what, { ...options, timeoutMs: COMPLETION_MS }, (abortSignal) =>
      this.#client.send(new CompleteMultipartUploadCommand(input), { abortSignal }),
    );
    // the library detects an error only if the body ends exactly with `</Error>`
    if (output.ETag === undefined && output.Location === undefined) throw noResult(what);
  }

  async abortUpload(key: string, upload: string, options: CallOptions = {}): Promise<void> {
    const { AbortMultipartUploadCommand } = this.#sdk;
    const input = { Bucket: this.#settings.bucket, Key: key, UploadId: upload };
    await ignoreNotFound(
      this.#call(`abort upload of ${key}`, options, (abortSignal) =>
        this.#client.send(new AbortMultipartUploadCommand(input), { abortSignal }),
      ),
    );
  }

  async createBucket(): Promise<void> {
    const { CreateBucketCommand } = this.#sdk;
    const { bucket, region } = this.#settings;
    const input = {
      Bucket: bucket,
      ...(region === DEFAULT_REGION
        ? {}
        : // the store validates the region
          { CreateBucketConfiguration: { LocationConstraint: region as BucketLocationConstraint } }),
    };
    await ignoreAlreadyOwned(
      this.#call(`create bucket ${bucket}`, {}, (abortSignal) =>
        this.#client.send(new CreateBucketCommand(input), { abortSignal }),
      ),
    );
  }

  async lifecycle(): Promise<readonly LifecycleRule[]> {
    const { GetBucketLifecycleConfigurationCommand } = this.#sdk;
    const { bucket } = this.#settings;
    const { Rules = [] } = await this.#call(`GET lifecycle of ${bucket}`, {}, (abortSignal) =>
      this.#client.send(new GetBucketLifecycleConfigurationCommand({ Bucket: bucket }), { abortSignal }),
    );
    return Rules.map(({ Status, Filter, Prefix, NoncurrentVersionExpiration }) => ({
      isEnabled: Status === 'Enabled',
      prefix: Filter?.Prefix ?? Filter?.And?.Prefix ?? Prefix ?? '',
      deletesOldVersions: NoncurrentVersionExpiration !== undefined,
    }));
  }

  close(): void {
    this.#client.destroy();
    this.#closeSockets();
  }

  #newObject(key: string, { uid, ifAbsent, lasting }: PutOptions): Omit<PutObjectCommandInput, 'Body'> {
    const { bucket, serverSideEncryption, kmsKeyId, storageClass, tags } = this.#settings;
    const tagging = new URLSearchParams(tags as Record<string, string>).toString(); // the schema allows only strings
    return {
      Bucket: bucket,
      Key: key,
      Metadata: { uid },
      ...(ifAbsent === true ? { IfNoneMatch: '*' } : {}),
      ...(serverSideEncryption === 'none'
        ? {}
        : { ServerSideEncryption: serverSideEncryption as ServerSideEncryption }),
      ...(kmsKeyId === undefined ? {} : { SSEKMSKeyId: kmsKeyId }),
      // the store validates the class
      ...(storageClass === undefined || lasting !== true ? {} : { StorageClass: storageClass as StorageClass }),
      ...(tagging === '' ? {} : { Tagging: tagging }),
    };
  }

  async #get<T>(
    key: string,
    range: string,
    options: CallOptions,
    read: (output: GetObjectCommandOutput) => Promise<T>,
  ): Promise<T> {
    const { GetObjectCommand } = this.#sdk;
    return await this.#call(`GET ${key}`, options, async (abortSignal) => {
      const input = { Bucket: this.#settings.bucket, Key: key, Range: range };
      const output = await this.#client.send(new GetObjectCommand(input), { abortSignal });
      this.#bucketTraits.noteVersion(output.VersionId);
      const body = bodyOf(output);
      // the library stops listening to the signal once it has the headers
      const destroyBody = (): void => void body.destroy();
      abortSignal.addEventListener('abort', destroyBody, { once: true });
      try {
        return await read(output);
      } catch (error) {
        // an unread remainder of the body would tie up the connection
        body.destroy();
        throw error;
      } finally {
        abortSignal.removeEventListener('abort', destroyBody);
      }
    });
  }

  #call<T>(
    what: string,
    { signal, timeoutMs = this.#settings.requestTimeoutMs }: CallOptions & { readonly timeoutMs?: number },
    run: (abortSignal: AbortSignal) => Promise<T>,
  ): Promise<T> {
    return withDeadline(this.#clock, timeoutMs, { what, signal }, async (abortSignal) => {
      try {
        return await run(abortSignal);
      } catch (error) {
        if (error instanceof StoreError) throw error;
        throw storeError(failureOf(error), what);
      }
    });
  }
}

type Body = AsyncIterable<Uint8Array> & { destroy(): unknown };

function bodyOf(output: GetObjectCommandOutput): Body {
  // in Node it is an IncomingMessage
  return output.Body as unknown as Body;
}

function failureOf(error: unknown): Parameters<typeof storeError>[0] {
  if (!(error instanceof Error)) return { message: String(error), cause: error };
  // the library's errors carry the store's code in `name`, or a socket's code in `code`
  const { name, message } = error;
  const { $metadata, code } = error as { $metadata?: { httpStatusCode?: number }; code?: unknown };
  const generic =
    name === 'Error' || name === 'TypeError' || name === 'UnknownError' || name === '403' || name === '400';
  return {
    code: typeof code === 'string' ? code : generic ? undefined : name,
    status: $metadata?.httpStatusCode,
    message,
    cause: error,
  };
}
