import { startVersitygw } from '../../../../test/support/servers/s3-server.ts';
import { conformOn } from './conform.ts';

conformOn(startVersitygw, 'aws', true);
