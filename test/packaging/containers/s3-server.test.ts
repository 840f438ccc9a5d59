import { startMinioContainer, startVersitygwContainer } from '../../support/servers/s3-container.ts';
import { serverContract } from '../../support/servers/s3-server-contract.ts';

serverContract('MinIO in a container', startMinioContainer);
serverContract('versitygw in a container', startVersitygwContainer);
