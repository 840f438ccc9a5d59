import { DeleteObjectCommand, GetObjectCommand, PutObjectCommand, S3Client } from '@aws-sdk/client-s3';
import { ContainerClient, StorageSharedKeyCredential } from '@azure/storage-blob';
import { Paths } from '../../../engines/hdfs/src/paths.ts';
import { accountSettings, startAzurite } from '../../support/servers/azurite.ts';
import { bytesOf, callNameNode, put } from '../../support/servers/hdfs-request.ts';
import { type HdfsServer, startHdfs } from '../../support/servers/hdfs-server.ts';
import { type S3Server, startMinio } from '../../support/servers/s3-server.ts';
import { hdfsSettings } from './hdfs-lake.ts';
import type { EngineSettings } from './stress.ts';

/** A store that a test accesses directly, bypassing the engine. */
export interface DirectStore {
  readonly engine: EngineSettings;
  read(cluster: string, object: string): Promise<Buffer>;
  /** Overwrites the object. */
  write(cluster: string, object: string, bytes: Uint8Array): Promise<void>;
  delete(cluster: string, object: string): Promise<void>;
}

/** A store on a server dedicated to the test. */
export interface DedicatedStore extends DirectStore {
  stop(): Promise<void>;
}

const BUCKET = 'at-hand';
const PATH = '/at-hand';
const OWNER = 'root';

export async function startS3Store(start: () => Promise<S3Server> = startMinio): Promise<DedicatedStore> {
  const server = await start();
  await server.createBucket(BUCKET);
  const { endpoint, accessKeyId, secretAccessKey, region } = server;
  const credentials = { accessKeyId, secretAccessKey };
  const client = new S3Client({ endpoint, region, forcePathStyle: true, credentials });
  const target = (cluster: string, object: string) => ({ Bucket: BUCKET, Key: `${cluster}/${object}` });
  return {
    engine: { use: 's3', bucket: BUCKET, endpoint, region, ...credentials },
    read: async (...place) => {
      const { Body } = await client.send(new GetObjectCommand(target(...place)));
      return Buffer.from((await Body?.transformToByteArray()) ?? []);
    },
    write: async (cluster, object, Body) => {
      await client.send(new PutObjectCommand({ ...target(cluster, object), Body }));
    },
    delete: async (...place) => {
      await client.send(new DeleteObjectCommand(target(...place)));
    },
    stop: async () => {
      client.destroy();
      await server.stop();
    },
  };
}

export async function startAzureStore(): Promise<DedicatedStore> {
  const server = await startAzurite();
  const { endpoint, account, accountKey } = accountSettings(server);
  const container = new ContainerClient(`${endpoint}/${BUCKET}`, new StorageSharedKeyCredential(account, accountKey));
  await container.create();
  const blob = (cluster: string, object: string) => container.getBlockBlobClient(`${cluster}/${object}`);
  return {
    engine: { use: 'azure', container: BUCKET, endpoint, account, accountKey },
    read: (...place) => blob(...place).downloadToBuffer(),
    write: async (cluster, object, bytes) => void (await blob(cluster, object).uploadData(bytes)),
    delete: async (...place) => void (await blob(...place).delete()),
    stop: () => server.stop(),
  };
}

export async function startHdfsStore(): Promise<DedicatedStore> {
  const server = await startHdfs();
  return { ...storeOn(server), stop: () => server.stop() };
}

/** @param overrides overrides of the engine settings */
export function storeOn(server: HdfsServer, overrides: EngineSettings = {}): DirectStore {
  const { nameNode } = server;
  const path = String(overrides.path ?? PATH);
  const pathOf = (cluster: string, object: string) => new Paths(path, '').of(`${cluster}/${object}`);
  return {
    engine: hdfsSettings(server, { path, ...overrides }),
    read: (...place) => bytesOf(nameNode, pathOf(...place), `&user.name=${OWNER}`),
    write: async (cluster, object, bytes) => {
      const said = await put(nameNode, pathOf(cluster, object), bytes, { overwrite: true, user: OWNER });
      if (said !== 'created') throw new Error(said);
    },
    delete: async (...place) => {
      const { said, body } = await callNameNode(nameNode, 'DELETE', `${pathOf(...place)}?op=DELETE&user.name=${OWNER}`);
      if (!body.toString().includes('true')) throw new Error(`${said}: the file did not exist`);
    },
  };
}
