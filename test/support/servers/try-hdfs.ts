/**
 * `npm run try:hdfs`: runs a small HDFS for experiments. Ctrl-C stops it and deletes its data. `--pair` starts two
 * NameNodes with automatic failover.
 */
import { once } from 'node:events';
import { startHdfs, startHdfsPair } from './hdfs-server.ts';

const isPair = process.argv.includes('--pair');
const server = isPair ? await startHdfsPair({ automatic: true }) : await startHdfs();
const addresses = server.nameNodes.map(({ httpAddress }) => JSON.stringify(httpAddress)).join(', ');
console.log(`HDFS is ready. In robust.yaml:

engines:
  lake: { use: hdfs, nameNodes: [${addresses}], user: root }

Ctrl-C ends it.`);
// the HDFS processes alone do not keep the event loop alive
const awake = setInterval(() => {}, 60_000);
await Promise.race([once(process, 'SIGINT'), once(process, 'SIGTERM')]);
clearInterval(awake);
await server.stop();
