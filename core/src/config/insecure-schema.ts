import type { JsonSchema } from '../plugin/schema.ts';

/** The `insecure` setting next to the `host` of a client port. */
export const INSECURE_SCHEMA: JsonSchema = {
  type: 'boolean',
  description: 'Do not warn that other machines can reach `host` without authentication',
};

/** The `insecure` setting next to the `host` of a port for other nodes. */
export const NODE_INSECURE_SCHEMA: JsonSchema = {
  type: 'boolean',
  description: 'Do not warn that other machines can reach `host` without `cluster.tls`',
};
