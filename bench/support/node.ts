import { silentLogger } from '@robustmq/core';
import { loadConfig } from '@robustmq/core/internal/config';
import { type NodeWorld, type RunningNode, startNode } from '@robustmq/server';
import { FIRST_PARTY_BROKERS, FIRST_PARTY_ENGINES } from '../../server/src/node/plugins.ts';

/** Starts an in-process node without protocols: only core and the engines, as the server assembles them. */
export async function storageNode(
  data: string,
  sets: readonly string[] = [],
  world: Pick<NodeWorld, 'begin'> = {},
): Promise<RunningNode> {
  const config = await loadConfig({
    data,
    env: {},
    cwd: data,
    sets: ['brokers.mqtt.enabled=false', 'brokers.kafka.enabled=false', 'admin.port=0', ...sets],
    engines: FIRST_PARTY_ENGINES,
    brokers: FIRST_PARTY_BROKERS,
  });
  return startNode(config, { logger: silentLogger, ...world });
}
