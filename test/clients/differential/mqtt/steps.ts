/** The steps of a scenario. A step whose client is not connected is skipped, unless it connects. */
export type Step = Connect | Leave | Subscribe | Unsubscribe | Publish | Hold | Release | Idle;

export type QoS = 0 | 1 | 2;

/** `narrow` has a small receive maximum. The workers share one subscription and have no other. */
export type ClientName = 'ann' | 'bob' | 'narrow' | 'worker1' | 'worker2';

export const SHARED_FILTER = 'b/+';

export function isWorker(client: string): boolean {
  return client.startsWith('worker');
}

export interface Message {
  readonly topic: string;
  readonly qos: QoS;
  readonly retain?: boolean;
  readonly hasProperties?: boolean;
}

export interface Connect {
  readonly do: 'connect';
  readonly client: ClientName;
  readonly version: 4 | 5;
  readonly clean: boolean;
  /** Whether the session outlives the connection. In MQTT 3.1.1 this is the opposite of `clean`. */
  readonly kept: boolean;
  /** The will delay, if any, is longer than any scenario. */
  readonly will?: Message & { readonly isDelayed?: boolean };
  readonly receiveMaximum?: number;
  readonly usesAliases?: boolean;
  /** Whether the client resets its open connection just before it connects. Otherwise that connection is taken over. */
  readonly resets?: boolean;
  /** If the client's previous connection leaves a will, the client immediately publishes to the same topic. */
  readonly announces?: boolean;
}

export interface Leave {
  readonly do: 'leave';
  readonly client: ClientName;
  /** MQTT 3.1.1 has no DISCONNECT with a will, so there `with will` drops the connection instead. */
  readonly how: 'disconnect' | 'with will' | 'drop';
  /** A new session expiry interval in the DISCONNECT. The step lasts until it has passed. */
  readonly expiry?: 0 | 1;
}

export interface Subscribe {
  readonly do: 'subscribe';
  readonly client: ClientName;
  readonly filter: string;
  readonly qos: QoS;
  /** No Local, Retain As Published and Retain Handling. */
  readonly options?: { readonly nl: boolean; readonly rap: boolean; readonly rh: number };
  readonly identifier?: number;
}

export interface Unsubscribe {
  readonly do: 'unsubscribe';
  readonly client: ClientName;
  readonly filter: string;
}

export interface Publish extends Message {
  readonly do: 'publish';
  readonly client: ClientName;
  /**
   * `burst`: three messages sent without waiting in between. `empty`: no payload. `expiring`: the step lasts until the
   * message has expired.
   */
  readonly kind?: 'burst' | 'empty' | 'expiring';
  /**
   * For QoS 2: the PUBLISH is sent again before its PUBREL. If the next step is an interrupt, it happens between the
   * two PUBLISH packets.
   */
  readonly isRepeated?: boolean;
}

/** From now on the client withholds PUBACK and PUBREC, or PUBCOMP, also on later connections. */
export interface Hold {
  readonly do: 'hold';
  readonly client: ClientName;
  readonly answersTo: 'publish' | 'pubrel';
}

export interface Release {
  readonly do: 'release';
  readonly client: ClientName;
}

export interface Idle {
  readonly do: 'idle';
}
