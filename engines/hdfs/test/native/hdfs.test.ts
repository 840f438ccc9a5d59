import { startHdfs } from '../../../../test/support/servers/hdfs-server.ts';
import { runConformanceOn } from './conform.ts';

runConformanceOn(startHdfs);
