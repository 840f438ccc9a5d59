/** What a program is told. */
export interface Site {
  /** Its own: for topics, groups and client ids. */
  readonly id: string;
  readonly folder: string;
  readonly kafka: string;
  readonly mqttPort: number;
  create(...topics: string[]): Promise<void>;
}

/** What the messages of a route are held against. */
export interface Promises {
  readonly promise: 'at least once' | 'exactly once';
  /** Where order can be told. A lane is a partition or an MQTT name; undefined: not known yet. */
  readonly order?: { readonly isPromised: boolean; laneOf(value: string): number | undefined };
  /** Where the topic is read beside the program: that tells a producer's repeats from a consumer's. */
  readonly stored?: { readonly isOncePromised: boolean; twice(): number };
}

/** A way that messages take through a program and the cluster. */
export interface Route extends Promises {
  /** Resolves when all are acknowledged. */
  send(values: readonly string[]): Promise<unknown>;
  /** What has come out since the last call. @param member 0, or 1 after `addMember` */
  receive(member: number): Promise<readonly string[]> | readonly string[];
  /** Also the first start. */
  restart(): Promise<unknown>;
  /** A second member of its consumer group, until the next restart. */
  addMember?(): Promise<unknown>;
  /** It promises nothing for what it holds when it is restarted. */
  readonly isForgetful?: boolean;
  end(): Promise<unknown>;
  processes(): readonly ({ log?: string } | undefined)[];
}

export type Routes = Readonly<Record<string, (site: Site) => Promise<Route>>>;
