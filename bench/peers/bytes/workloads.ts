/** The brokers that a workload needs. */
export type Setup = 'single' | 'tls' | 'cluster';

export interface Workload {
  readonly what: string;
  readonly setup: Setup;
  readonly partitions: number;
  /** The flags of load/main.go. */
  readonly load: Readonly<Record<string, number | boolean>>;
  /** How much is written before the first turn. */
  readonly backlogBytes?: number;
}

/** Records have 300 bytes. Without flags, four producers each have five requests of 12 batches in flight. */
export const WORKLOADS: Readonly<Record<string, Workload>> = {
  '16k': { what: 'batches of 16 KB, 12 partitions', setup: 'single', partitions: 12, load: {} },
  '3k': {
    what: 'batches of 3 KB, 1,000 partitions',
    setup: 'single',
    partitions: 1000,
    load: { width: 250, records: 10 },
  },
  'single-records': {
    what: 'single records, 1,000 partitions, a reader',
    setup: 'single',
    partitions: 1000,
    load: { width: 1000, records: 1, readers: 1 },
  },
  awaiting: {
    what: '100 producers that await each record',
    setup: 'single',
    partitions: 12,
    load: { producers: 100, inFlight: 1, width: 1, records: 1 },
  },
  'fan-out': {
    what: 'four readers that keep up',
    setup: 'single',
    partitions: 12,
    load: { producers: 2, readers: 4 },
  },
  old: {
    what: 'reading old records',
    setup: 'single',
    partitions: 12,
    load: { producers: 0, readers: 2, earliest: true },
    backlogBytes: 2e9,
  },
  tls: { what: 'TLS, with a reader', setup: 'tls', partitions: 12, load: { producers: 2, readers: 1 } },
  cluster: { what: 'three nodes, three replicas, batches of 16 KB', setup: 'cluster', partitions: 12, load: {} },
};
