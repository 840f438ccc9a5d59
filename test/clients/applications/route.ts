/** The environment given to a program. */
export interface Site {
  /** A unique id for its topics, groups and client ids. */
  readonly id: string;
  readonly folder: string;
  readonly kafka: string;
  readonly mqttPort: number;
  create(...topics: string[]): Promise<void>;
}

/** The guarantees that a route's messages are checked against. */
export interface Guarantees {
  readonly promise: 'at least once' | 'exactly once';
  /**
   * Set if ordering can be observed. Order applies within a lane, which is a partition or an MQTT topic name. `laneOf`
   * returns undefined if the value's lane is not known yet.
   */
  readonly order?: { readonly isGuaranteed: boolean; laneOf(value: string): number | undefined };
  /** Set if the topic is also read independently, which distinguishes producer duplicates from consumer duplicates. */
  readonly stored?: { readonly isOnceGuaranteed: boolean; twice(): number };
}

/** A path that messages take through a program and the cluster. */
export interface Route extends Guarantees {
  /** Resolves when all values are acknowledged. */
  send(values: readonly string[]): Promise<unknown>;
  /** Returns the messages received since the last call. @param member 0, or 1 after `addMember` */
  receive(member: number): Promise<readonly string[]> | readonly string[];
  /** Restarts the program. Also used for the first start. */
  restart(): Promise<unknown>;
  /** Adds a second member to its consumer group, until the next restart. */
  addMember?(): Promise<unknown>;
  /** The program may lose the messages it holds when it is restarted. */
  readonly losesMessagesOnRestart?: boolean;
  end(): Promise<unknown>;
  processes(): readonly ({ log?: string } | undefined)[];
}

export type Routes = Readonly<Record<string, (site: Site) => Promise<Route>>>;
