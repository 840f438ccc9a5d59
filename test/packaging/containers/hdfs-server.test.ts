import { expect, test } from 'vitest';
import { startHdfsContainer, startHdfsPairContainer } from '../../support/servers/hdfs-container.ts';
import { hdfsContract, hdfsPairContract } from '../../support/servers/hdfs-server-contract.ts';

hdfsContract('HDFS in a container', startHdfsContainer);
hdfsPairContract('a pair of NameNodes in a container', startHdfsPairContainer);

test("a failed start in a container reports the daemon's output", async () => {
  const failing = startHdfsContainer({ settings: { 'dfs.namenode.name.dir': 'file:///dev/null/nowhere' } });
  await expect(failing).rejects.toThrow(/nn1 has ended\. It said:.*\/dev\/null\/nowhere/s);
});
