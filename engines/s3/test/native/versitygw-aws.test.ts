import { startVersitygw } from '../../../../test/support/servers/s3-server.ts';
import { runConformanceOn } from './conform.ts';

runConformanceOn(startVersitygw, 'aws', true);
