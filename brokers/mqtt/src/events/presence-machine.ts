/**
 * The state machine of one shard of the presence topic. It is the topic's only writer, so each client's records
 * alternate between `connected` and `disconnected`, in whatever order the events of different nodes arrive.
 */
import {
  type Answer,
  answerTo,
  type Machine,
  type Reply,
  type StateRecord,
  type Step,
} from '@robustmq/broker-common/internal/state';
import type { LiveGatewaysCommand } from '../session/commands.ts';
import { gatewayOf, nodeOf } from '../session/connection-id.ts';
import { type ConnectedEvent, disconnectedEvent, type PresenceEvent } from './event.ts';

/** A disconnected client's record is deleted after this time, or when the shard has too many of them. */
const KEEP_DISCONNECTED_MS: number = 7 * 24 * 3_600_000;
const MAX_DISCONNECTED = 65_536;
const MAX_RECORDS_PER_TICK = 200;

export interface ReportCommand {
  readonly type: 'report';
  readonly events: readonly PresenceEvent[];
  /** The connections among them that are reported again, because their node was presumed dead. */
  readonly repeated: readonly string[];
  readonly to: Reply<true>;
}

export type PresenceCommand = ReportCommand | (LiveGatewaysCommand & { readonly to: Reply<readonly never[]> });

export interface PresenceCallbacks {
  /** Receives the events that no node has published: those of dead nodes, and their corrections. */
  readonly inferred: Reply<readonly PresenceEvent[]>;
  /** Called after a load. Returns the live brokers if they are known; otherwise a `living` command follows. */
  loaded(): LiveGatewaysCommand | undefined;
}

export class PresenceState {
  readonly connected: Map<string, ConnectedEvent> = new Map();
  /** When each client disconnected, in log order. */
  readonly disconnected: Map<string, number> = new Map();
  /**
   * Not stored: connections that were replaced before their own `disconnected` arrived. If the replacement was only a
   * delayed report of an older connection, the replaced one becomes current again.
   */
  readonly replaced: Map<string, ConnectedEvent[]> = new Map();
  /** Not stored: connections of dead brokers, whose `disconnected` is due. */
  readonly orphans: Set<ConnectedEvent> = new Set();
}

export function presenceMachine(callbacks: PresenceCallbacks): Machine<PresenceState, PresenceCommand, Answer> {
  return {
    create: () => new PresenceState(),
    apply(state, { key, value }) {
      const before = state.connected.get(key);
      if (before !== undefined) state.orphans.delete(before);
      state.connected.delete(key);
      state.disconnected.delete(key);
      if (value === null) return;
      const event: PresenceEvent = JSON.parse(Buffer.from(value).toString());
      if (event.event === 'connected') state.connected.set(key, event);
      else state.disconnected.set(key, event.ts);
    },
    handle(state, command, now) {
      if (command.type === 'report') return report(state, command, now, callbacks);
      findOrphans(state, command);
      return { records: [], out: [answerTo(command.to, [])] };
    },
    due({ orphans, disconnected }) {
      if (orphans.size > 0 || disconnected.size > MAX_DISCONNECTED) return 0;
      const [oldest = Number.POSITIVE_INFINITY] = disconnected.values();
      return oldest + KEEP_DISCONNECTED_MS;
    },
    tick: (state, now) => (state.orphans.size > 0 ? endOrphans(state, now, callbacks) : forgetOldest(state, now)),
    loaded(state) {
      const living = callbacks.loaded();
      if (living !== undefined) findOrphans(state, living);
    },
    owed: () => [],
  };
}

function report(state: PresenceState, command: ReportCommand, now: number, callbacks: PresenceCallbacks): Step<Answer> {
  const written: PresenceEvent[] = [];
  // the records take effect only after the step
  const latest = new Map<string, PresenceEvent>();
  for (const event of command.events) {
    const last = latest.get(event.clientid) ?? state.connected.get(event.clientid);
    for (const next of transition(state, last?.event === 'connected' ? last : undefined, event, now)) {
      written.push(next);
      latest.set(event.clientid, next);
    }
  }
  const repeated = new Set(command.repeated);
  const corrections = written.filter(({ event, connection }) => event === 'connected' && repeated.has(connection));
  const out = [answerTo(command.to, true), answerTo(callbacks.inferred, corrections)];
  return { records: written.map(recordOf), isDivisible: true, out };
}

/** The records that an event causes. `current` is the client's connection according to the topic. */
function transition(
  state: PresenceState,
  current: ConnectedEvent | undefined,
  event: PresenceEvent,
  now: number,
): PresenceEvent[] {
  const isCurrent = current?.connection === event.connection;
  const replaced = (state.replaced.get(event.clientid) ?? []).filter((one) => one.connection !== event.connection);
  const written: PresenceEvent[] = [];
  if (event.event === 'disconnected') {
    if (isCurrent) written.push(event, ...replaced.splice(-1));
  } else if (current === undefined) written.push(event);
  else if (isCurrent) state.orphans.delete(current);
  else {
    const isOrphan = state.orphans.has(current);
    if (!isOrphan) replaced.push(current);
    const reason = isOrphan ? 'node_down' : event.clean_start ? 'discarded' : 'takenover';
    written.push(disconnectedEvent(current, reason, now), event);
  }
  if (replaced.length > 0) state.replaced.set(event.clientid, replaced);
  else state.replaced.delete(event.clientid);
  return written;
}

function findOrphans(state: PresenceState, { gateways, silent }: LiveGatewaysCommand): void {
  const isAlive = ({ connection }: ConnectedEvent): boolean =>
    gateways.has(gatewayOf(connection)) || silent.has(nodeOf(connection));
  for (const event of state.connected.values()) if (!isAlive(event)) state.orphans.add(event);
  for (const [client, events] of state.replaced)
    if (events.some(isAlive)) state.replaced.set(client, events.filter(isAlive));
    else state.replaced.delete(client);
}

function endOrphans(state: PresenceState, now: number, { inferred }: PresenceCallbacks): Step<Answer> {
  const written: PresenceEvent[] = [];
  for (const orphan of state.orphans) {
    if (written.length >= MAX_RECORDS_PER_TICK) break;
    written.push(...transition(state, orphan, disconnectedEvent(orphan, 'node_down', now), now));
  }
  return { records: written.map(recordOf), isDivisible: true, out: [answerTo(inferred, written)] };
}

function forgetOldest({ disconnected }: PresenceState, now: number): Step<Answer> {
  const records: StateRecord[] = [];
  for (const [key, since] of disconnected) {
    const isDue = since + KEEP_DISCONNECTED_MS <= now || disconnected.size - records.length > MAX_DISCONNECTED;
    if (!isDue || records.length === MAX_RECORDS_PER_TICK) break;
    records.push({ key, value: null });
  }
  return { records, isDivisible: true, out: [] };
}

function recordOf(event: PresenceEvent): StateRecord {
  return { key: event.clientid, value: Buffer.from(JSON.stringify(event)) };
}
