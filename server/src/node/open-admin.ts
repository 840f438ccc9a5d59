import type { Config } from '@robustmq/core/config';
import type { AdminParts } from '../admin/context.ts';
import { AdminServer } from '../admin/server.ts';
import { listenError } from './listen-error.ts';

export async function openAdmin(config: Config, parts: AdminParts): Promise<AdminServer> {
  const { host, port } = config.admin;
  const server = new AdminServer(parts);
  try {
    await server.listen(host, port);
    return server;
  } catch (error) {
    await server.close();
    throw listenError(error, { setting: 'admin.port', host, port });
  }
}
