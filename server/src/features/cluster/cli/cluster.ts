import { RobustError } from '@robustmq/core/internal/cli';
import type { ClusterOperator } from '@robustmq/core/internal/cluster';
import { CLUSTER } from '../../../admin/paths.ts';
import { AdminClient } from '../../../cli/admin-client.ts';
import { ADMIN_FLAG, type Command, JSON_FLAG, printResult } from '../../../cli/command.ts';
import { usage } from '../../../cli/parse.ts';
import { fetchCluster, parseNodeId } from './cluster-client.ts';
import { clusterDrain, clusterRemove } from './cluster-drain.ts';
import { membersText, statusText } from './cluster-text.ts';

const FLAGS = { ...ADMIN_FLAG, json: JSON_FLAG } as const;

export const clusterStatus: Command = {
  name: 'cluster status',
  summary: 'Show the nodes and leaders of a cluster, unavailable shards, and data stored on only one node',
  flags: FLAGS,
  async run(call) {
    const cluster = await fetchCluster(call);
    return printResult(call, cluster, () => statusText(cluster));
  },
};

export const clusterMembers: Command = {
  name: 'cluster members',
  summary: 'Show the metadata members: their addresses, the voters and the leader',
  flags: FLAGS,
  async run(call) {
    const { meta } = await fetchCluster(call);
    if (meta === undefined)
      throw new RobustError('NOT_SUPPORTED', 'the metadata of this cluster is stored in etcd', {
        hint: 'Use: etcdctl member list',
      });
    return printResult(call, meta, () => membersText(meta));
  },
};

export const clusterConfirm: Command = {
  name: 'cluster confirm',
  summary: 'Confirm that a member that rejoined with an empty disk is on the right volume',
  operands: 'NODE',
  flags: FLAGS,
  notes: ['Until then, no other member with an empty disk is replaced automatically.'],
  async run(call) {
    const node = parseNodeId(clusterConfirm, call.operands[0]);
    await new AdminClient(call).json('POST', `${CLUSTER}/nodes/${node}/confirm`);
    return printResult(call, { node }, () => `Node ${node} is confirmed.\n`);
  },
};

export const clusterMove: Command = {
  name: 'cluster move',
  summary: 'Move a shard to another node',
  operands: 'TOPIC SHARD',
  flags: { ...ADMIN_FLAG, to: { value: 'NODE', help: 'Required: the target node' }, json: JSON_FLAG },
  notes: ["A shard cannot be moved if its records are stored on its node's own disk."],
  async run(call) {
    const [topic, text = ''] = call.operands;
    if (!/^\d{1,9}$/.test(text)) throw usage(clusterMove, `${JSON.stringify(text)} is not a valid shard number`);
    const body = { topic, shard: Number(text), to: parseNodeId(clusterMove, call.flags.get('to')) };
    await new AdminClient(call).json('POST', `${CLUSTER}/move`, body);
    return printResult(call, body, () => `Moving shard ${text} of ${topic} to node ${body.to}.\n`);
  },
};

export const clusterBalance: Command = {
  name: 'cluster balance',
  summary: 'Balance shard counts across the nodes now; the cluster also does this gradually by itself',
  flags: FLAGS,
  async run(call) {
    const result = await new AdminClient(call).json<{ moving: number }>('POST', `${CLUSTER}/balance`);
    return printResult(
      call,
      result,
      () => `${result.moving === 0 ? 'Nothing has' : `${result.moving} shards have`} to move.\n`,
    );
  },
};

export const clusterRules: Command = {
  name: 'cluster rules',
  summary: 'Show the topic rules and defaults that apply to all nodes',
  flags: {
    ...ADMIN_FLAG,
    apply: { help: "Apply the responding node's configured rules and defaults to all nodes" },
    'accept-data-loss': { help: 'Apply them even if existing topics get a less durable engine or lose records' },
    json: JSON_FLAG,
  },
  notes: ['Change the configuration of a node, send it SIGHUP, then --apply.'],
  async run(call) {
    const admin = new AdminClient(call);
    const rules = call.flags.has('apply')
      ? await admin.json<Rules>('POST', `${CLUSTER}/rules/apply`, {
          acceptDataLoss: call.flags.has('accept-data-loss'),
        })
      : await admin.get<Rules>(`${CLUSTER}/rules`);
    const { stringify } = await import('yaml'); // imported lazily, so that the other cluster commands start faster
    const yaml = ({ rules, defaults, autoCreate }: Rules['shared']): string =>
      stringify({ topics: rules.map(({ match, overrides }) => ({ match, ...overrides })), defaults, autoCreate });
    return printResult(call, rules, () => {
      const ownRules = rules.areSame ? '' : `\n# This node's configuration says:\n${yaml(rules.own)}`;
      return `${yaml(rules.shared)}${ownRules}`;
    });
  },
};

export const clusterTransfer: Command = {
  name: 'cluster transfer',
  summary: 'Transfer metadata leadership to NODE, or to the most up-to-date member',
  operands: '[NODE]',
  flags: FLAGS,
  async run(call) {
    const [node] = call.operands;
    const to = node === undefined ? {} : { to: parseNodeId(clusterTransfer, node) };
    await new AdminClient(call).json('POST', `${CLUSTER}/leader`, to);
    const { meta } = await fetchCluster(call);
    return printResult(call, { leader: meta?.leader }, () => `Node ${meta?.leader || '?'} is the metadata leader.\n`);
  },
};

export const clusterCommands: readonly Command[] = [
  clusterStatus,
  clusterMembers,
  clusterDrain,
  clusterRemove,
  clusterConfirm,
  clusterMove,
  clusterBalance,
  clusterRules,
  clusterTransfer,
];

type Rules = ReturnType<ClusterOperator['rules']>;
