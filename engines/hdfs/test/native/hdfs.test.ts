import { startHdfs } from '../../../../test/support/servers/hdfs-server.ts';
import { conformOn } from './conform.ts';

conformOn(startHdfs);
