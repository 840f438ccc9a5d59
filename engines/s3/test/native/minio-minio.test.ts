import { startMinio } from '../../../../test/support/servers/s3-server.ts';
import { conformOn } from './conform.ts';

conformOn(startMinio, 'minio', true);
