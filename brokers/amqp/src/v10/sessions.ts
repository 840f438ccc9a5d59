import type { ChannelDetails } from '../model/connection-details.ts';
import { ConditionError } from './condition.ts';
import type { Transport } from './link.ts';
import { Session } from './session.ts';
import { CODE, composite, type Fields } from './values.ts';

/** The sessions of one connection. */
export class Sessions {
  readonly #byChannel = new Map<number, Session>();
  readonly #maxChannels: number;

  constructor(maxChannels: number) {
    this.#maxChannels = maxChannels;
  }

  /** Begins or ends a session, or passes the frame to the session on its channel. */
  receive(transport: Transport, channel: number, frame: Fields, payload: Buffer): Promise<void> | undefined {
    const session = this.#byChannel.get(channel);
    if (session === undefined) {
      const maxChannels = this.#maxChannels;
      if (frame.code !== CODE.begin)
        throw new ConditionError('amqp:illegal-state', `channel ${channel} has no session`);
      if (channel >= maxChannels)
        throw new ConditionError('amqp:connection:framing-error', `the highest channel is ${maxChannels - 1}`);
      this.#byChannel.set(channel, new Session(transport, channel, frame));
      return undefined;
    }
    if (frame.code !== CODE.end) return session.receive(frame, payload);
    this.#byChannel.delete(channel);
    return session.close().then(() => transport.write(channel, composite(CODE.end)));
  }

  pump(): void {
    for (const session of this.#byChannel.values()) session.pump();
  }

  inspect(): ChannelDetails[] {
    return [...this.#byChannel.values()].map((session) => session.inspect());
  }

  checkRights(): void {
    for (const session of this.#byChannel.values()) session.checkRights();
  }

  close(): Promise<unknown> {
    const sessions = [...this.#byChannel.values()];
    this.#byChannel.clear();
    return Promise.all(sessions.map((session) => session.close()));
  }
}
