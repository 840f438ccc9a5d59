import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { wordCount } from '../../clients/kafka-clients/application.ts';
import type { Daemon } from '../../support/servers/daemon.ts';
import { until } from '../../support/wait.ts';
import { LOGIN, type Site } from './site.ts';

/** It keeps its state directory through each disaster. */
export function wordCountOn(site: Site, folder: string): Daemon {
  const module = 'org.apache.kafka.common.security.scram.ScramLoginModule';
  return wordCount(folder, site.brokers.join(), {
    'security.protocol': 'SASL_PLAINTEXT',
    'sasl.mechanism': 'SCRAM-SHA-512',
    'sasl.jaas.config': `${module} required username="${LOGIN.username}" password="${LOGIN.password}";`,
  });
}

export async function untilCounting(site: Site): Promise<string> {
  await until('the first counts', async () => {
    await sleep(2000);
    return (await site.read('counts')).length > 0;
  });
  return 'running';
}

/** A word that the input has N times must have each count from 1 to N exactly once. */
export async function checkCounts(site: Site): Promise<string> {
  const words = (await site.read('lines')).flatMap((line) => line.split(' '));
  const expected = [...Map.groupBy(words, String)].flatMap(([word, all]) => all.map((_, at) => `${word} ${at + 1}`));
  await until(`${expected.length} counts`, async () => {
    await sleep(2000);
    const { length } = await site.read('counts');
    return length >= expected.length || `${length}`;
  });
  assert.deepEqual((await site.read('counts')).sort(), expected.sort());
  return `all ${words.length} words counted once`;
}
