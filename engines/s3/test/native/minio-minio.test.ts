import { startMinio } from '../../../../test/support/servers/s3-server.ts';
import { runConformanceOn } from './conform.ts';

runConformanceOn(startMinio, 'minio', true);
