import { once } from 'node:events';
import { createServer, get } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { ServiceAddress } from '@robustmq/conformance';
import type { EngineDefinition } from '@robustmq/core';
import { MEMORY_ENGINE, type Mutant, override } from '../mutant.ts';

const baseProperties = MEMORY_ENGINE.configSchema.properties as object; // a config schema always has `properties`

const definition: EngineDefinition = {
  ...MEMORY_ENGINE,
  configSchema: {
    type: 'object',
    additionalProperties: false,
    properties: { ...baseProperties, host: { type: 'string' }, port: { type: 'integer' } },
  },
  // the schema above adds `host` and `port` to the config
  open: async (ctx) =>
    override(await MEMORY_ENGINE.open(ctx), { maintain: () => sendListRequest(ctx.config as ServiceAddress) }),
};

/** Sends a listing request regardless of the budget. */
async function sendListRequest({ host, port }: ServiceAddress): Promise<void> {
  const listRequest = get({ host, port, agent: false });
  const [reply] = await once(listRequest, 'response');
  reply.resume();
  await once(reply, 'end');
}

/** Starts a server that does not keep the process alive. */
async function service(): Promise<ServiceAddress> {
  const server = createServer((_, reply) => reply.end());
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  server.unref();
  // the cast is safe because the server listens on a TCP port
  return { host: '127.0.0.1', port: (server.address() as AddressInfo).port };
}

export const mutant: Mutant = {
  name: 'makes maintenance requests regardless of the budget',
  incident:
    "SlateDB #1993, Litestream #234: an idle database listed its bucket every minute or every second, which made up 99% of one user's bill",
  stage: 'engine',
  caughtBy: 'SHARD-143',
  alsoFails: [],
  definition,
  service,
};

export default mutant.definition;
