import { after, describe, it } from 'node:test';
import { CreateBucketCommand, S3Client } from '@aws-sdk/client-s3';
import { serviceConformance } from '@robustmq/conformance';
import engine from '@robustmq/engine-s3';
import { GenericContainer, Wait } from 'testcontainers';

const PORT = 9000;
const BUCKET = 'conformance';
const [accessKeyId, secretAccessKey] = ['conformance', 'conformance-secret'];

// The image comes from quay.io, because pulling MinIO from Docker Hub requires an account.
const IMAGE = process.env.MINIO_IMAGE ?? 'quay.io/minio/minio:RELEASE.2025-09-07T16-13-09Z';
const container = await new GenericContainer(IMAGE)
  .withCommand(['server', '/data'])
  .withEnvironment({ MINIO_ROOT_USER: accessKeyId, MINIO_ROOT_PASSWORD: secretAccessKey })
  .withTmpFs({ '/data': 'rw' })
  .withExposedPorts(PORT)
  .withWaitStrategy(Wait.forHttp('/minio/health/ready', PORT).forStatusCode(200))
  .start();
after(() => container.stop());
const service = { host: container.getHost(), port: container.getMappedPort(PORT) };

// Set up whatever your server needs before the first test. Here that is a bucket.
const client = new S3Client({
  endpoint: `http://${service.host}:${service.port}`,
  region: 'us-east-1',
  forcePathStyle: true,
  credentials: { accessKeyId, secretAccessKey },
});
await client.send(new CreateBucketCommand({ Bucket: BUCKET }));
client.destroy();

serviceConformance({
  describe,
  it,
  engine,
  service,
  settings: ({ host, port, world }) => ({
    endpoint: `http://${host}:${port}`,
    bucket: BUCKET,
    prefix: `${world}/`,
    accessKeyId,
    secretAccessKey,
    // Short flush intervals make the suite run faster.
    flushIntervalMs: 5,
    idleFlushMs: 1,
  }),
  module: import.meta.resolve('@robustmq/engine-s3'),
});
