import { silentLogger, systemClock, systemRandom } from '@robustmq/core';
import { NodeLinks } from '@robustmq/proto';

/** Local nodes that know each other's addresses. */
export class LinkedNodes {
  readonly addresses = new Map();
  readonly #open = new Set();

  async start(node, options = {}) {
    const { cluster = 'test', port = 0, secret = 'known to all of them', ...rest } = options;
    const links = new NodeLinks({
      self: { cluster, node, session: systemRandom.uuid(), ...(secret && { secret }) },
      address: (other) => this.addresses.get(other),
      clock: systemClock,
      random: systemRandom,
      logger: silentLogger,
      ...rest,
    });
    this.#open.add(links);
    this.addresses.set(node, await links.listen({ host: '127.0.0.1', port, setting: 'cluster' }));
    return links;
  }

  async close() {
    await Promise.all([...this.#open].map((links) => links.close()));
  }
}

export const bytes = (text) => Buffer.from(text);
export const text = (body) => Buffer.from(body).toString();
