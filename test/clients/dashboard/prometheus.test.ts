import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { parse } from 'yaml';
import { inFolder } from '../../../server/test/support/node-fixture.ts';
import { metricNamesInSource, ROOT } from '../../../tools/docs/docs.ts';
import { ClusterNodes } from '../../support/cluster-nodes.ts';
import { freePort } from '../../support/free-port.ts';
import { startBusyNode } from './busy-node.ts';

const BIN = join(ROOT, '.cache/prometheus/usr/bin');
const rule_files = [join(ROOT, 'docker/alerts.yml')];
const read = (path) => readFileSync(join(ROOT, path), 'utf8');
const [{ rules }, { rules: clusterRules }] = parse(read('docker/alerts.yml')).groups;
const queries = JSON.parse(read('docker/grafana/robustmq.json')).panels.flatMap(({ targets = [] }) => targets);
const isClusterQuery = ({ expr }) => /robust_(cluster|meta)_/.test(expr);

/**
 * For each alert: its metric, then an hour of healthy values and an hour of unhealthy values, in promtool's
 * `start+increment` notation.
 */
const CASES = {
  RobustNodeDown: ['up', '1+0', '0+0'],
  RobustNotReady: ['robust_ready', '1+0', '0+0'],
  RobustRecordsLost: ['robust_lost_offsets_total', '5+0', '0+1'],
  RobustWarnings: ['robust_warnings', '0+0', '1+0'],
  RobustDiskFilling: ['robust_disk_used_ratio', '0.8+0', '0.9+0'],
  RobustCopiesMissing: ['robust_journal_lacking_segments', '0+0', '2+0'],
  RobustArchiveFailing: ['robust_archive_failing_shards', '0+0', '1+0'],
  RobustArchiveBehind: ['robust_archive_lag_seconds', '60+0', '3000+60'],
  RobustArchiveOverdue: ['robust_archive_overdue_seconds', '0+0', '0+60'],
  RobustArchiveIncomplete: ['robust_archive_incomplete_topics', '0+0', '1+0'],
  RobustBackupAtRisk: ['robust_backup_at_risk', '0+0', '1+0'],
  RobustManifestOld: ['robust_archive_manifest_age_seconds', '60+0', '0+60'],
  RobustTableBehind: ['robust_table_behind_seconds', '5+0', '0+60'],
  RobustTableMissingRecords: ['robust_table_missed_offsets_total', '5+0', '0+1'],
  RobustMirrorStopped: ['robust_mirror_stopped', '0+0', '1+0'],
  RobustMirrorBehind: ['robust_mirror_lag_seconds', '1+0', '0+60'],
  RobustMirrorSourceUnreachable: ['robust_mirror_source_unreachable', '0+0', '1+0'],
  RobustGroupFallingBehind: ['robust_group_lag_records', '90000-100', '0+1000'],
  RobustQueueNotConsumed: ['robust_queue_ready_messages', '0+0', '5+0'],
  RobustQueueGrowing: ['robust_queue_ready_messages', '90000-100', '0+1000'],
  RobustQueueMessagesOld: ['robust_queue_oldest_message_age_seconds', '60+0', '3000+60'],
  RobustQueueDropping: ['robust_queue_messages_dropped_total', '5+0', '0+1'],
  RobustTransactionOpen: ['robust_oldest_transaction_seconds', '30+0', '0+60'],
  RobustDelayedMessagesHeld: ['robust_later_held', '0+0', '3+0'],
  RobustDeadLettersFailing: ['robust_dead_letter_failures_total', '5+0', '0+1'],
  RobustMqttBridgeDown: ['robust_mqtt_bridge_disconnected', '0+0', '1+0'],
  RobustMqttBridgeStalled: ['robust_mqtt_bridge_stalled', '0+0', '1+0'],
  RobustMqttBridgeFallingBehind: ['robust_mqtt_bridge_lag', '9000-100', '0+1'],
  RobustMqttBridgeLosingMessages: ['robust_mqtt_bridge_skipped_total', '5+0', '0+1'],
  RobustOverloaded: ['nodejs_eventloop_lag_p99_seconds', '0.02+0', '0.3+0'],
};

/** What each node of a healthy cluster of three exports. */
const HEALTHY = {
  robust_cluster_nodes_up: '3+0',
  robust_cluster_nodes_expected: '3+0',
  robust_cluster_brokers_up: '3+0',
  robust_cluster_nodes_impaired: '0+0',
  robust_cluster_tolerated_failures: '1+0',
  robust_cluster_ownerless_shards: '0+0',
  robust_cluster_unavailable_segments: '0+0',
  robust_cluster_under_replicated_segments: '0+0',
  robust_cluster_failovers_total: '0+0x45 200+0', // one failover of many shards
  robust_meta_leader: '2+0',
  robust_meta_term: '9+0',
  robust_meta_lag_entries: '3+0',
  robust_meta_voters: '3+0',
  robust_meta_voters_up: '3+0',
};

const CLUSTER_CASES = {
  RobustClusterNodeMissing: { robust_cluster_nodes_up: '2+0' },
  RobustNodeImpaired: { robust_cluster_nodes_impaired: '1+0' },
  RobustNoFailureTolerated: { robust_cluster_tolerated_failures: '0+0' },
  RobustNoBroker: { robust_cluster_brokers_up: '0+0' },
  RobustShardsWithoutOwner: { robust_cluster_ownerless_shards: '4+0' },
  RobustSegmentsUnavailable: { robust_cluster_unavailable_segments: '1+0' },
  RobustSegmentsUnderReplicated: { robust_cluster_under_replicated_segments: '5+0' },
  RobustFrequentFailovers: { robust_cluster_failovers_total: '0+1' },
  RobustMetaNoLeader: { robust_meta_leader: '0+0' },
  RobustMetaVoterDown: { robust_meta_voters_up: '2+0' },
  RobustMetaLagging: { robust_meta_lag_entries: '0+100' },
  RobustMetaFrequentElections: { robust_meta_term: '1+1' },
};

test('alerts and panels use existing metrics, and the manual documents each alert', () => {
  const known = [...metricNamesInSource()];
  for (const { expr } of [...rules, ...clusterRules, ...queries])
    for (const [name] of expr.matchAll(/robust_\w+/g)) expect(known).toContain(name.replace(/_bucket$/, ''));
  expect(read('docs/reference/operations/monitoring.md').match(/(?<=^\| `)Robust\w+/gm)).toEqual(
    [...rules, ...clusterRules].map(({ alert }) => alert),
  );
});

test('each alert fires only for the unhealthy node', () =>
  inFolder(async (folder) => {
    const tests = rules.map(({ alert }) => {
      const [metric, ...values] = CASES[alert];
      const series = (value, at) => ({
        series: `${metric}{job="robustmq",instance="${at}",queue="q"}`,
        values: `${value}x60`,
      });
      const exp_samples = [{ labels: `{alertname="${alert}",instance="1"}`, value: 1 }];
      const expr = 'count by (alertname, instance) (ALERTS{alertstate="firing"})';
      // both of these alerts read the same metric
      const others =
        alert === 'RobustQueueGrowing'
          ? [{ series: 'robust_queue_consumers{job="robustmq",queue="q"}', values: '1x60' }]
          : [];
      return {
        interval: '1m',
        input_series: [...values.map(series), ...others],
        promql_expr_test: [{ expr, eval_time: '1h', exp_samples }],
      };
    });
    expectToPass(folder, tests);
  }));

test('a queue that is consumed on another node or by polling, a stream, and a busy bridge raise no alert', () =>
  inFolder(async (folder) => {
    const input_series = Object.entries({
      'robust_queue_ready_messages{instance="1",queue="remote"}': '5x60',
      'robust_queue_consumers{instance="2",queue="remote"}': '1x60',
      'robust_queue_ready_messages{instance="1",queue="polled"}': '5x60',
      'robust_queue_messages_delivered_total{instance="1",queue="polled"}': '0+1x60',
      'robust_queue_ready_messages{instance="1",kind="stream",queue="log"}': '0+1000x60',
      'robust_mqtt_bridge_lag{instance="1"}': '3 9 1 '.repeat(21).trim(),
    }).map(([series, values]) => ({ series, values }));
    const promql_expr_test = [{ expr: 'ALERTS', eval_time: '1h', exp_samples: [] }];
    expectToPass(folder, [{ interval: '1m', input_series, promql_expr_test }]);
  }));

test('each cluster alert fires alone, and none fires for a healthy cluster of three or of one', () =>
  inFolder(async (folder) => {
    const check = (changes, alerts) => ({
      interval: '1m',
      input_series: Object.entries({ ...HEALTHY, ...changes }).flatMap(([metric, values]) =>
        [1, 2].map((node) => ({ series: `${metric}{job="robustmq",instance="${node}"}`, values: `${values}x60` })),
      ),
      promql_expr_test: [
        {
          expr: 'group by (alertname) (ALERTS{alertstate="firing"})',
          eval_time: '1h',
          exp_samples: alerts.map((alert) => ({ labels: `{alertname="${alert}"}`, value: 1 })),
        },
      ],
    });
    const singleNode = {
      robust_cluster_nodes_up: '1+0',
      robust_cluster_nodes_expected: '1+0',
      robust_cluster_tolerated_failures: '0+0',
    };
    expectToPass(folder, [
      check({}, []),
      check(singleNode, []),
      ...clusterRules.map(({ alert }) => check(CLUSTER_CASES[alert], [alert])),
    ]);
  }));

function expectToPass(cwd, tests) {
  writeFileSync(join(cwd, 'tests.yml'), JSON.stringify({ rule_files, tests }));
  expect(`${execFileSync(join(BIN, 'promtool'), ['test', 'rules', 'tests.yml'], { cwd })}`).toMatch('SUCCESS');
}

test("each panel's query returns data from a real node", () =>
  inFolder(async (cwd) => {
    const node = await startBusyNode([
      'engines.journal.use=journal',
      `brokers.stomp.use=${join(ROOT, 'examples/robust-broker-stomp')}`,
      ...['amqp', 'rocketmq', 'rocketmq.remoting', 'stomp'].map((name) => `brokers.${name}.port=0`),
    ]);
    onTestFinished(node.stop);
    const consumer = node.kafka.consumer({ groupId: 'billing', maxWaitTimeInMs: 100 });
    await node.api('topics/orders', { settings: { table: { to: 'directory' } } }, 'PATCH');
    await node.api('queues/workers', { from: 'earliest' }, 'PATCH');
    await node.api('queues/workers/receive', { topic: 'orders', waitMs: 20_000 });
    await consumer.subscribe({ topic: 'orders' });
    await consumer.run({ eachMessage: async () => {} });
    await expectData(
      cwd,
      new URL(node.url).host,
      queries.filter((query) => !isClusterQuery(query)),
    ).finally(() => consumer.disconnect());
  }));

test("each cluster panel's query returns data from a real cluster", () =>
  inFolder(async (folder) => {
    const nodes = new ClusterNodes({ folder, sets: [] });
    try {
      await nodes.begin();
      await expectData(folder, `127.0.0.1:${nodes.portsOf(1).admin}`, queries.filter(isClusterQuery));
    } finally {
      await nodes.kill();
    }
  }));

async function expectData(cwd, target, queries) {
  const scrape_configs = [{ job_name: 'robustmq', static_configs: [{ targets: [target] }] }];
  writeFileSync(join(cwd, 'config.yml'), JSON.stringify({ global: { scrape_interval: '1s' }, scrape_configs }));
  const address = `127.0.0.1:${await freePort()}`;
  const flags = ['--config.file=config.yml', '--storage.tsdb.path=data', `--web.listen-address=${address}`];
  const prometheus = spawn(join(BIN, 'prometheus'), flags, { cwd, stdio: 'ignore' });
  const ended = once(prometheus, 'exit');
  try {
    for (const { expr } of queries) {
      const query = new URLSearchParams({ query: expr.replaceAll('$node', '.+').replace('$__rate_interval', '1m') });
      const found = async () =>
        (await (await fetch(`http://${address}/api/v1/query?${query}`)).json()).data.result.length;
      // this node has no object store
      await expect
        .poll(found, { timeout: 60_000, interval: 250, message: expr })
        .toBeGreaterThanOrEqual(/objects/.test(expr) ? 0 : 1);
    }
  } finally {
    prometheus.kill('SIGKILL');
    await ended;
  }
}
