import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { parse } from 'yaml';

test.each(['compose.yaml', 'compose.cluster.yaml'])('%s restarts a failed node, and gives it 28 s to stop', (file) => {
  const { services } = parse(readFileSync(join(import.meta.dirname, '../../docker', file), 'utf8'), { merge: true });
  const nodes = Object.values(services).filter(({ image, entrypoint }) => image.includes('/server:') && !entrypoint);
  expect(nodes).not.toEqual([]);
  for (const node of nodes) {
    expect(node.restart).toBe('on-failure');
    expect(Number.parseInt(node.stop_grace_period, 10)).toBeGreaterThan(28);
  }
});

test.each(['compose.yaml', 'compose.cluster.yaml'])('%s publishes ports only to this machine', (file) => {
  const { services } = parse(readFileSync(join(import.meta.dirname, '../../docker', file), 'utf8'), { merge: true });
  const hosts = Object.values(services).flatMap(({ ports = [] }) => ports.map((port) => port.split(':')[0]));
  expect(new Set(hosts)).toEqual(new Set(['127.0.0.1']));
  expect(services.minio.ports).toBeUndefined();
});
