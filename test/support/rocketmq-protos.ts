/** Apache RocketMQ's gRPC service, loaded from the protos of its Node.js client. */
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { loadPackageDefinition } from '@grpc/grpc-js';

const require = createRequire(import.meta.url);
export const PROTOS = join(dirname(require.resolve('rocketmq-client-nodejs/package.json')), 'proto');
export const SERVICE = 'apache/rocketmq/v2/service.proto';

/** The loader that grpc-js depends on. */
const { loadSync } = createRequire(require.resolve('@grpc/grpc-js'))('@grpc/proto-loader');
const definition = loadSync(SERVICE, { includeDirs: [PROTOS], longs: Number, enums: String });
export const { MessagingService } = loadPackageDefinition(definition).apache.rocketmq.v2;
