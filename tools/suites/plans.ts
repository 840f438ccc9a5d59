/** What CI and `npm run test:all` run. Steps start in this order, so the long ones come first. */
import { LOCAL_FILE_CONFORMANCE } from './parts.ts';

export interface Step {
  /** A key of `SUITES` in parts.ts. */
  readonly suite: string;
  /** Distinguishes two steps of the same suite. */
  readonly label?: string;
  readonly flags?: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  /** The step counts as hung after this time, excluding installation. Two-core machines differ twofold in speed. */
  readonly minutes: number;
  /**
   * The step selects tests by name, or has tests that need optional reference files. In other steps a skipped test
   * counts as failed.
   */
  readonly maySkip?: true;
  /** The step keeps two cores busy. Beside another, it saves no time, and misses time limits on a slow machine. */
  readonly alone?: true;
}

/** Runs before the other steps of either plan: other suites use what `tsc -b` builds. */
export const FIRST: Step = { suite: 'check', minutes: 8 };

/**
 * The long tests that CI skips. The `conformance` step already runs local-file's conformance checks, and more. The
 * tests in conformance/test cover the conformance suite itself, not the broker, and take a third of the long tier's
 * time.
 */
const NOT_IN_CI = [LOCAL_FILE_CONFORMANCE, 'conformance/test/**'];

/** This test keeps three nodes and two cores busy for half a minute, so it has its own step. */
const ACCESS_TABLE = 'test/access/';

/** The steps of CI. They use the default seed, so that a commit passes or fails only because of its own changes. */
export const CI: readonly Step[] = [
  {
    suite: 'long',
    alone: true,
    minutes: 60,
    env: { ROBUST_TEST_EXCLUDE_LONG: [...NOT_IN_CI, `${ACCESS_TABLE}**`].join(' ') },
  },
  { suite: 'conformance', flags: ['--short'], alone: true, minutes: 40 },
  { suite: 'kafka-clients', minutes: 24 },
  { suite: 'quick', maySkip: true, minutes: 16 },
  { suite: 'long', label: 'access-table', flags: [ACCESS_TABLE], alone: true, minutes: 16 },
  { suite: 'differential', flags: ['--modes', 'original,kill', '--original', '4.2', '--scenarios', '30'], minutes: 20 },
  { suite: 'crash-cluster', minutes: 20 },
  { suite: 'tables', minutes: 20 },
  { suite: 'amqp-suites', minutes: 16 },
  { suite: 'rocketmq-clients', flags: ['-t', '^node-'], maySkip: true, minutes: 18 },
  { suite: 'released', minutes: 16 },
  { suite: 'crash', flags: ['--rounds', '10', '--seconds', '40', '--alter'], minutes: 16 },
  { suite: 'paho-go', minutes: 16 },
  { suite: 'quic', minutes: 16 },
  { suite: 'three-hosts', minutes: 16 },
  { suite: 's3-archive', maySkip: true, minutes: 16 },
];

const FULL_RUN_ENV = { ROBUST_TEST_WHOLE: '1' };

export const ALL: readonly Step[] = [
  { suite: 'native', minutes: 60, env: { ROBUST_CONFORMANCE_QUICK: 'again' } },
  {
    suite: 'long',
    alone: true,
    minutes: 80,
    env: { ...FULL_RUN_ENV, ROBUST_TEST_EXCLUDE_LONG: LOCAL_FILE_CONFORMANCE },
  },
  { suite: 'conformance', flags: ['--short'], alone: true, minutes: 60 },
  { suite: 'packed', minutes: 80 },
  { suite: 'year', minutes: 45 },
  { suite: 'installs', minutes: 40 },
  // A quick run is enough here, because `native` runs all conformance checks on the same engines and servers.
  { suite: 'containers', minutes: 30, env: { ROBUST_CONFORMANCE_QUICK: 'all' } },
  { suite: 'applications', alone: true, minutes: 25 },
  { suite: 'chaos', flags: ['--minutes', '4'], alone: true, minutes: 20 },
  { suite: 'matrix', minutes: 32 },
  { suite: 'postgres', minutes: 25 },
  { suite: 'kafka-clients', minutes: 24 },
  { suite: 'librdkafka', flags: ['--quick'], minutes: 10 },
  { suite: 'mutants', flags: ['--quick', '--some', '50', '--sample', '4'], minutes: 15 },
  { suite: 'quick', maySkip: true, minutes: 16, env: FULL_RUN_ENV },
  { suite: 'differential', minutes: 30 },
  { suite: 'amqp-fuzz', minutes: 15 },
  { suite: 'sim', flags: ['--seeds', '40'], minutes: 40 },
  { suite: 'crash-cluster', minutes: 20 },
  { suite: 'tables-spark', minutes: 25 },
  { suite: 'table-readers', minutes: 25 },
  { suite: 'upgrade', minutes: 60 },
  { suite: 'helm', minutes: 20 },
  { suite: 'three-hosts', minutes: 16 },
  { suite: 'crash-amqp', minutes: 10 },
  { suite: 'crash-delayed', minutes: 10 },
  { suite: 'crash-rocketmq', minutes: 10 },
  { suite: 'crash-tiers', minutes: 10 },
  { suite: 'crash', flags: ['--rounds', '200', '--seconds', '45', '--tls'], minutes: 10 },
  { suite: 'crash', label: 'crash-alter', flags: ['--rounds', '200', '--seconds', '45', '--alter'], minutes: 10 },
  { suite: 'tables', minutes: 20 },
  { suite: 'migrating', minutes: 15 },
  { suite: 'mirror', minutes: 45 },
  { suite: 'zones', minutes: 10 },
  { suite: 'lag-monitors', minutes: 10 },
  { suite: 'amqp-management', minutes: 8 },
  { suite: 'rabbit-hole', minutes: 8 },
  { suite: 'amqp-versions', minutes: 10 },
  { suite: 'qpid', minutes: 8 },
  { suite: 'mqtt-clients', minutes: 10 },
  { suite: 'quic', minutes: 16 },
  { suite: 'quic-flowsdk', minutes: 4 },
  { suite: 'amqp-clients', minutes: 10 },
  { suite: 'rocketmq-clients', minutes: 18 },
  { suite: 'amqp-suites', minutes: 16 },
  { suite: 'dashboard', minutes: 20 },
  { suite: 'interop', minutes: 10 },
  { suite: 'examples', minutes: 10 },
  { suite: 'released', minutes: 16 },
  { suite: 'paho-go', minutes: 16 },
  { suite: 'raft-core', minutes: 8 },
  { suite: 'key-value', minutes: 4 },
  { suite: 's3-mutants', minutes: 8 },
  { suite: 's3-model', flags: ['--seeds', '10000', '--seconds', '15'], minutes: 3 },
  { suite: 'hdfs-model', flags: ['--seeds', '10000', '--seconds', '10'], minutes: 3 },
  { suite: 'root', minutes: 25 },
  // alone, because it rewrites packed/, which other suites read
  { suite: 'publishing', alone: true, minutes: 12 },
  { suite: 'fsync', minutes: 4 },
];
