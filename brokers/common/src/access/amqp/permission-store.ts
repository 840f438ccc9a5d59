import { RobustError } from '@robustmq/core';
import { FollowedRows, type FollowedRowsOptions, type RowCodec, rowCodec, rowsOf } from '@robustmq/core/internal/meta';
import { KeyedLock } from '@robustmq/core/internal/runtime';
import { checkRuleUser } from '../check-rule.ts';
import { digestOf } from '../rows.ts';
import type { AmqpResource, AmqpTarget } from './resource.ts';
import { type PermissionsRow, UserPermissions } from './user-permissions.ts';

const PREFIX = 'amqp-permission/';
const MAX_ROW_BYTES = 65_536;

const codec: RowCodec<PermissionsRow> = rowCodec('P', 1, ({ user, permissions, topicPermissions }) => {
  if (typeof user !== 'string' || !Array.isArray(permissions) || !Array.isArray(topicPermissions))
    throw new Error('a field is missing');
  return { user, permissions, topicPermissions };
});

type Context = Omit<FollowedRowsOptions<PermissionsRow>, 'prefix' | 'codec' | 'took'>;
type Update = (row: PermissionsRow) => Partial<PermissionsRow>;

/** This node's copy of the RabbitMQ permissions, which Meta stores in one row per user name. */
export class AmqpPermissions {
  /** Set by the AMQP broker: the topics of the queues whose dead-letter route belongs to no user. */
  ownerlessRoutes: (() => string[]) | undefined;
  /** Set by the AMQP broker, so that a decision about a queue or an exchange can be explained. */
  resourceOf: ((vhost: string, kind: 'queue' | 'exchange', name: string) => AmqpResource) | undefined;
  /** The exchange that is bridged to MQTT. Set by the AMQP broker. */
  mqttExchange: AmqpTarget | undefined;
  #open: (Context & { readonly rows: FollowedRows<PermissionsRow> }) | undefined;
  readonly #byUser = new Map<string, UserPermissions>();
  readonly #userByKey = new Map<string, string>();
  /** By user. An import would otherwise conflict with itself. */
  readonly #changing = new KeyedLock();

  async open(context: Context): Promise<void> {
    const rows = await FollowedRows.open({
      ...context,
      prefix: PREFIX,
      codec,
      took: (key, known) => this.#take(key, known?.row),
    });
    this.#open = { ...context, rows };
  }

  async close(): Promise<void> {
    await this.#open?.rows.close();
  }

  get(user: string): UserPermissions | undefined {
    return this.#byUser.get(user);
  }

  rows(): PermissionsRow[] {
    return Array.from(this.#byUser.values(), ({ row }) => row);
  }

  /** Includes changes that another node has just made. */
  async read(user: string): Promise<PermissionsRow> {
    const found = await this.#opened.meta.get(PREFIX + digestOf(user));
    return found === undefined ? emptyRow(user) : codec.decode(found.value, found.key);
  }

  async *readAll(): AsyncGenerator<PermissionsRow> {
    for await (const { key, value } of rowsOf(this.#opened.meta, PREFIX)) yield codec.decode(value, key);
  }

  /** `update` is called again after a concurrent change. @throws USER_INVALID, RULE_INVALID */
  async change(user: string, update: Update): Promise<void> {
    await this.#changing.run(user, () => this.#commit(user, update));
  }

  delete(user: string): Promise<void> {
    return this.change(user, () => emptyRow(user));
  }

  async #commit(user: string, update: Update): Promise<void> {
    await this.#opened.rows.change(digestOf(user), (before = emptyRow(user)) => {
      const row = { ...before, ...update(before) };
      // what is already stored for such a name can still be removed
      if (sizeOf(row) > sizeOf(before)) checkHolder(user);
      if (JSON.stringify(row).length > MAX_ROW_BYTES)
        throw new RobustError('USER_INVALID', `the permissions of a user may total ${MAX_ROW_BYTES} bytes`, {
          hint: 'Use shorter patterns, or access rules',
        });
      return sizeOf(row) === 0 ? undefined : row;
    });
  }

  #take(key: string, row: PermissionsRow | undefined): void {
    if (row === undefined) {
      this.#byUser.delete(this.#userByKey.get(key) ?? '');
      this.#userByKey.delete(key);
    } else {
      this.#byUser.set(row.user, new UserPermissions(row));
      this.#userByKey.set(key, row.user);
    }
  }

  get #opened(): Context & { readonly rows: FollowedRows<PermissionsRow> } {
    if (this.#open !== undefined) return this.#open;
    throw new RobustError('NODE_STARTING', 'users are not loaded yet', { retryable: true });
  }
}

function emptyRow(user: string): PermissionsRow {
  return { user, permissions: [], topicPermissions: [] };
}

function sizeOf({ permissions, topicPermissions }: PermissionsRow): number {
  return permissions.length + topicPermissions.length;
}

function checkHolder(user: string): void {
  checkRuleUser(user);
  if (user === '*')
    throw new RobustError('RULE_INVALID', 'a permission is for one user, and * matches no client', {
      hint: 'Set it for each user, or use an access rule',
    });
}
