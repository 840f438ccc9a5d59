import { silentLogger, systemClock, systemRandom } from '@robustmq/core';
import { NodeLinks } from '@robustmq/proto';
import journal from '../../src/index.ts';

/** Opens a journal that connects to the others over TCP. `addresses` is keyed by node and filled in as nodes start. */
export async function openLinked(ctx, cluster, addresses) {
  const links = new NodeLinks({
    self: { cluster, node: ctx.node, session: systemRandom.uuid() },
    address: (node) => addresses.get(node),
    clock: systemClock,
    random: systemRandom,
    logger: silentLogger,
  });
  try {
    const address = await links.listen({ host: '127.0.0.1', port: 0, setting: 'cluster' });
    const engine = await journal.open({ ...ctx, nodes: links });
    return { address, engine, close: () => engine.close().finally(() => links.close()) };
  } catch (error) {
    await links.close();
    throw error;
  }
}
