import { startMinioContainer } from '../../../../test/support/servers/s3-container.ts';
import { runConformanceOn } from '../native/conform.ts';

runConformanceOn(startMinioContainer, 'aws');
