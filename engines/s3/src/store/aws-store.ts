import { Agent as HttpAgent } from 'node:http';
import { Agent as HttpsAgent } from 'node:https';
import { Readable } from 'node:stream';
import type * as S3 from '@aws-sdk/client-s3';
import type { Clock } from '@robustmq/core';
import {
  type CallOptions,
  checkRange,
  checkTail,
  type ListOptions,
  type ObjectInfo,
  type ObjectStore,
  type PutOptions,
  readBody,
  StoreError,
  withDeadline,
} from '@robustmq/engine-objects';
import { COMPLETION_MS, maxConnections, toSingleBuffer } from '@robustmq/engine-objects/internal';
import { type S3Settings, storageClassOf } from '../settings.ts';
import { BucketTraits } from './bucket-traits.ts';
import { DEFAULT_REGION, headOrAbsent, ignoreAlreadyOwned, ignoreNotFound, noResult, storeError } from './classify.ts';
import { consume } from './consume.ts';
import { credentialsOf } from './credentials.ts';
import type { LifecycleRule } from './lifecycle.ts';
import { parseLifecycle } from './lifecycle-xml.ts';
import { type ListResponse, skipEmptyPages } from './pages.ts';
import type { S3Store } from './s3-store.ts';
import { xmlOf } from './xml.ts';

/** Implements the store on `@aws-sdk/client-s3`, which is loaded on first use. */
export async function openAwsStore(settings: S3Settings, clock: Clock, current?: () => S3Settings): Promise<S3Store> {
  const sdk = await import('@aws-sdk/client-s3');
  const { endpoint, region } = settings;
  const sockets = maxConnections(settings);
  const agents = {
    httpAgent: new HttpAgent({ keepAlive: true, maxSockets: sockets }),
    httpsAgent: new HttpsAgent({ keepAlive: true, maxSockets: sockets }),
  };
  const config: S3.S3ClientConfig = {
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
  readonly #sdk: typeof S3;
  readonly #client: S3.S3Client;
  readonly #settings: S3Settings;
  readonly #clock: Clock;
  readonly #closeSockets: () => void;
  readonly #bucketTraits = new BucketTraits();

  constructor(sdk: typeof S3, client: S3.S3Client, settings: S3Settings, clock: Clock, closeSockets: () => void) {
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
    const input = { ...this.#newObject(key, options), Body: toSingleBuffer(body) };
    await this.#bucketTraits.send(input.Body, (ContentMD5) =>
      this.#send(`PUT ${key}`, options, new this.#sdk.PutObjectCommand({ ...input, ContentMD5 })),
    );
  }

  async getRange(key: string, at: number, bytes: number, options: CallOptions = {}): Promise<Uint8Array> {
    const range = `bytes=${at}-${at + bytes - 1}`;
    return await this.#get(key, range, options, async (output) => {
      checkRange({ status: output.$metadata.httpStatusCode, contentRange: output.ContentRange }, { at, bytes }, key);
      return await readBody(bodyOf(output), bytes, bytes, key);
    });
  }

  async getTail(key: string, bytes: number, options: CallOptions = {}): ReturnType<ObjectStore['getTail']> {
    return await this.#get(key, `bytes=-${bytes}`, options, async (output) => {
      const body = await readBody(bodyOf(output), output.ContentLength, bytes, key);
      const response = { status: output.$metadata.httpStatusCode, contentRange: output.ContentRange };
      return { bytes: body, size: checkTail(response, body.length, key) };
    });
  }

  async head(key: string, options: CallOptions = {}): Promise<ObjectInfo | undefined> {
    const output = await headOrAbsent(
      this.#send(`HEAD ${key}`, options, new this.#sdk.HeadObjectCommand({ Bucket: this.#settings.bucket, Key: key })),
    );
    return output && { bytes: output.ContentLength ?? 0, uid: output.Metadata?.uid };
  }

  list(options: ListOptions): ReturnType<ObjectStore['list']> {
    return skipEmptyPages(options.prefix, (token) => this.#page(options, token));
  }

  async #page(options: ListOptions, token: string | undefined): Promise<ListResponse> {
    const { prefix, after, limit, delimiter } = options;
    const input = {
      Bucket: this.#settings.bucket,
      Prefix: prefix,
      MaxKeys: limit,
      ContinuationToken: token,
      ...(after === undefined ? {} : { StartAfter: after }),
      ...(delimiter === undefined ? {} : { Delimiter: delimiter }),
    };
    const output = await this.#send(`LIST ${prefix}`, options, new this.#sdk.ListObjectsV2Command(input));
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
    await ignoreNotFound(
      this.#call(`DELETE ${key}`, options, async (abortSignal) => {
        const command = new this.#sdk.DeleteObjectCommand({ Bucket: this.#settings.bucket, Key: key });
        const output = await this.#client.send(command, { abortSignal });
        if (output.DeleteMarker === true) this.#bucketTraits.noteVersion(output.VersionId);
      }),
    );
  }

  async beginUpload(key: string, options: PutOptions): Promise<string> {
    const output = await this.#send(
      `begin upload of ${key}`,
      options,
      new this.#sdk.CreateMultipartUploadCommand(this.#newObject(key, options)),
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
    const input = {
      Bucket: this.#settings.bucket,
      Key: key,
      UploadId: upload,
      PartNumber: part,
      Body: toSingleBuffer(body),
    };
    const output = await this.#bucketTraits.send(input.Body, (ContentMD5) =>
      this.#send(`PUT part ${part} of ${key}`, options, new this.#sdk.UploadPartCommand({ ...input, ContentMD5 })),
    );
    return output.ETag ?? '';
  }

  async completeUpload(
    key: string,
    upload: string,
    parts: readonly string[],
    options: CallOptions = {},
  ): Promise<void> {
    const input = {
      Bucket: this.#settings.bucket,
      Key: key,
      UploadId: upload,
      MultipartUpload: { Parts: parts.map((ETag, i) => ({ ETag, PartNumber: i + 1 })) },
    };
    const what = `complete upload of ${key}`;
    const output = await this.#send(
      what,
      { ...options, timeoutMs: COMPLETION_MS },
      new this.#sdk.CompleteMultipartUploadCommand(input),
    );
    // the library detects an error only if the body ends exactly with `</Error>`
    if (output.ETag === undefined && output.Location === undefined) throw noResult(what);
  }

  async abortUpload(key: string, upload: string, options: CallOptions = {}): Promise<void> {
    const input = { Bucket: this.#settings.bucket, Key: key, UploadId: upload };
    await ignoreNotFound(
      this.#send(`abort upload of ${key}`, options, new this.#sdk.AbortMultipartUploadCommand(input)),
    );
  }

  async createBucket(): Promise<void> {
    const { bucket, region } = this.#settings;
    const input = {
      Bucket: bucket,
      ...(region === DEFAULT_REGION
        ? {}
        : // the store validates the region
          { CreateBucketConfiguration: { LocationConstraint: region as S3.BucketLocationConstraint } }),
    };
    await ignoreAlreadyOwned(this.#send(`create bucket ${bucket}`, {}, new this.#sdk.CreateBucketCommand(input)));
  }

  async lifecycle(): Promise<readonly LifecycleRule[]> {
    const { bucket } = this.#settings;
    const command = new this.#sdk.GetBucketLifecycleConfigurationCommand({ Bucket: bucket });
    // the library's parser drops the elements that S3 does not have, so the body is read before it
    let xml = '';
    command.middlewareStack.add(
      (next) => async (request) => {
        const result = await next(request);
        const response = result.response as { body: Readable }; // as the handler for Node returns it
        xml = await xmlOf(response.body);
        response.body = Readable.from([Buffer.from(xml)]);
        return result;
      },
      { step: 'deserialize', priority: 'low' },
    );
    await this.#send(`GET lifecycle of ${bucket}`, {}, command);
    return parseLifecycle(xml);
  }

  close(): void {
    this.#client.destroy();
    this.#closeSockets();
  }

  #newObject(key: string, { uid, ifAbsent, lasting }: PutOptions): Omit<S3.PutObjectCommandInput, 'Body'> {
    const { bucket, serverSideEncryption, kmsKeyId, tags } = this.#settings;
    const storageClass = storageClassOf(this.#settings, lasting);
    const tagging = new URLSearchParams(tags as Record<string, string>).toString(); // the schema allows only strings
    return {
      Bucket: bucket,
      Key: key,
      Metadata: { uid },
      ...(ifAbsent === true ? { IfNoneMatch: '*' } : {}),
      ...(serverSideEncryption === 'none'
        ? {}
        : { ServerSideEncryption: serverSideEncryption as S3.ServerSideEncryption }),
      ...(kmsKeyId === undefined ? {} : { SSEKMSKeyId: kmsKeyId }),
      // the store validates the class
      ...(storageClass === undefined ? {} : { StorageClass: storageClass as S3.StorageClass }),
      ...(tagging === '' ? {} : { Tagging: tagging }),
    };
  }

  async #get<T>(
    key: string,
    range: string,
    options: CallOptions,
    read: (output: S3.GetObjectCommandOutput) => Promise<T>,
  ): Promise<T> {
    return await this.#call(`GET ${key}`, options, async (abortSignal) => {
      const input = { Bucket: this.#settings.bucket, Key: key, Range: range };
      const output = await this.#client.send(new this.#sdk.GetObjectCommand(input), { abortSignal });
      this.#bucketTraits.noteVersion(output.VersionId);
      return await consume(bodyOf(output), abortSignal, () => read(output));
    });
  }

  #send<Input extends S3.ServiceInputTypes, Output extends S3.ServiceOutputTypes>(
    what: string,
    options: CallOptions & { readonly timeoutMs?: number },
    command: S3.$Command<Input, Output, S3.S3ClientResolvedConfig, S3.ServiceInputTypes, S3.ServiceOutputTypes>,
  ): Promise<Output> {
    const { PutObjectCommand, UploadPartCommand, CreateBucketCommand } = this.#sdk;
    const isPut = [PutObjectCommand, UploadPartCommand, CreateBucketCommand].some((type) => command instanceof type);
    return this.#call(what, options, (abortSignal) => this.#client.send(command, { abortSignal }), isPut);
  }

  #call<T>(
    what: string,
    { signal, timeoutMs = this.#settings.requestTimeoutMs }: CallOptions & { readonly timeoutMs?: number },
    run: (abortSignal: AbortSignal) => Promise<T>,
    isPut = false,
  ): Promise<T> {
    return withDeadline(this.#clock, timeoutMs, { what, signal }, async (abortSignal) => {
      try {
        return await run(abortSignal);
      } catch (error) {
        if (error instanceof StoreError) throw error;
        throw storeError(failureOf(error, error instanceof this.#sdk.S3ServiceException), what, isPut);
      }
    });
  }
}

function bodyOf(output: S3.GetObjectCommandOutput): Readable {
  // in Node it is an IncomingMessage
  return output.Body as Readable;
}

/** @param isParsed whether it is an error response that the library has understood */
function failureOf(error: unknown, isParsed: boolean): Parameters<typeof storeError>[0] {
  if (!(error instanceof Error)) return { message: String(error), cause: error };
  // the library's errors carry the store's code in `name`, or a socket's code in `code`
  const { name } = error;
  const { $metadata, code } = error as { $metadata?: { httpStatusCode?: number }; code?: unknown };
  const status = $metadata?.httpStatusCode;
  // the library's message for a body that it cannot read or parse has advice for programmers
  const flaw = typeof code === 'string' ? `could not be read: ${code}` : "is not S3's";
  const message =
    isParsed || status === undefined ? error.message : `the response has status ${status}, and a body that ${flaw}`;
  const generic =
    name === 'Error' || name === 'TypeError' || name === 'UnknownError' || name === '403' || name === '400';
  return {
    code: typeof code === 'string' ? code : generic ? undefined : name,
    status,
    message,
    cause: error,
  };
}
