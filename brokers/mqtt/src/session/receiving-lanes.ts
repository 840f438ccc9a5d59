import type { Lane, Lanes } from '@robustmq/broker-common/internal/state';
import type { ClientCommand, ReceiveCommand } from './commands.ts';

/**
 * Carries a connection's QoS 2 messages to the owner of its session. Each engine instance has its own lane, so that a
 * store that is down delays neither other session commands nor messages for other stores.
 */
export class ReceivingLanes {
  readonly #lanes: Lanes<ClientCommand>;
  readonly #byInstance = new Map<string, Lane<ClientCommand>>();
  /** By topic id. A topic with unanswered messages keeps its lane when its engine changes, to keep them in order. */
  readonly #pending = new Map<string, { readonly instance: string; count: number }>();

  constructor(lanes: Lanes<ClientCommand>) {
    this.#lanes = lanes;
  }

  run(command: ReceiveCommand): void {
    const { id, settings } = command.message.shard.topic;
    const pending = this.#pending.get(id) ?? { instance: settings.engine, count: 0 };
    if (pending.count++ === 0) this.#pending.set(id, pending);
    const lane = this.#byInstance.get(pending.instance) ?? this.#lanes.open(command.client);
    this.#byInstance.set(pending.instance, lane);
    const to: ReceiveCommand['to'] = {
      answered: (refusal) => {
        if (--pending.count === 0) this.#pending.delete(id);
        command.to.answered(refusal);
      },
      // a failure ends the connection
      failed: (failure) => command.to.failed(failure),
    };
    lane.run({ ...command, to });
  }
}
