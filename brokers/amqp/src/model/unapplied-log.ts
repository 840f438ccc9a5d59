import { LogLimit } from '@robustmq/broker-common/internal/net';
import type { BrokerContext, BrokerWarning } from '@robustmq/core';
import { lruCache } from '@robustmq/core/internal/runtime';

/** How long the node's status shows a name after its last use. */
const SHOWN_MS = 3_600_000;
/** Clients choose the names, so their number and length are limited. */
const MAX_NAMES = 20;
const MAX_NAME_LENGTH = 60;

type Context = Pick<BrokerContext, 'clock' | 'logger' | 'instance'>;

/** Reports arguments, policy keys and properties that have no effect, in the log and in the node's status. */
export class UnappliedLog {
  readonly #ctx: Context;
  readonly #limit: LogLimit;
  /** When each name was last used, oldest first. */
  readonly #usedAt = lruCache<string, number>(MAX_NAMES);

  constructor(ctx: Context) {
    this.#ctx = ctx;
    this.#limit = new LogLimit(ctx.clock);
  }

  /** For a consumer, a message or a redeclaration, `target` is the queue. */
  report(
    kind: 'vhost' | 'queue' | 'redeclaration' | 'exchange' | 'policy' | 'consumer' | 'message',
    target: { readonly vhost: string; readonly name: string },
    names: readonly string[],
  ): void {
    for (const name of names.slice(0, MAX_NAMES)) {
      const unapplied = `${name.slice(0, MAX_NAME_LENGTH).replace(/[^\w.-]/g, '?')} of a${kind === 'exchange' ? 'n' : ''} ${kind}`;
      this.#usedAt.set(unapplied, this.#ctx.clock.monotonic());
      const fields = this.#limit.admit(unapplied, target.vhost);
      if (fields === undefined) continue;
      const where = { vhost: target.vhost, target: target.name };
      this.#ctx.logger.warn({ ...fields, ...where, unapplied }, 'an AMQP argument was accepted, but has no effect');
    }
  }

  /** Names no queue or exchange, because the reader may lack the permission to describe it. */
  warnings(): BrokerWarning[] {
    const { clock, instance } = this.#ctx;
    const recent = [...this.#usedAt].flatMap(([name, at]) => (clock.monotonic() - at < SHOWN_MS ? name : []));
    if (recent.length === 0) return [];
    const detail = `used in the last hour, but without effect: ${recent.sort().join(', ')}`;
    return [{ code: 'AMQP_ARGUMENT_UNAPPLIED', where: `brokers.${instance}`, detail }];
  }
}
