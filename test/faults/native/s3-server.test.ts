import { startMinio, startVersitygw } from '../../support/servers/s3-server.ts';
import { serverContract } from '../../support/servers/s3-server-contract.ts';

serverContract('MinIO as a process', startMinio);
serverContract('versitygw as a process', startVersitygw);
