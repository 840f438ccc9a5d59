import { startHdfs, startHdfsPair } from '../../support/servers/hdfs-server.ts';
import { hdfsContract, hdfsPairContract } from '../../support/servers/hdfs-server-contract.ts';

hdfsContract('HDFS as processes', startHdfs);
hdfsPairContract('a pair of NameNodes as processes', startHdfsPair);
