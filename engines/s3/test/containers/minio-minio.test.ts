import { startMinioContainer } from '../../../../test/support/servers/s3-container.ts';
import { conformOn } from '../native/conform.ts';

conformOn(startMinioContainer, 'minio');
