import { serviceConformance } from '@robustmq/conformance';
import { afterAll, describe, it } from 'vitest';
import engine from '../../../examples/robust-engine-postgres/src/index.ts';
import { startPostgres } from '../../support/servers/postgres.ts';

const server = await startPostgres();
afterAll(() => server.stop());

serviceConformance({
  describe,
  it,
  engine,
  service: { host: server.login.host, port: server.login.port },
  restartService: () => server.kill().then(server.start),
  settings: ({ host, port, world }) => ({ ...server.login, host, port, table: world }),
  module: new URL('../../../examples/robust-engine-postgres/src/index.ts', import.meta.url).href,
});
