import { startHdfsContainer } from '../../../../test/support/servers/hdfs-container.ts';
import { runConformanceOn } from '../native/conform.ts';

runConformanceOn(startHdfsContainer);
