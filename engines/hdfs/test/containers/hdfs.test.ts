import { startHdfsContainer } from '../../../../test/support/servers/hdfs-container.ts';
import { conformOn } from '../native/conform.ts';

conformOn(startHdfsContainer);
