import { type ClusterOperator, RobustError } from '@robustmq/core';
import { stringify } from 'yaml';
import { CLUSTER } from '../../admin/cluster-routes.ts';
import { AdminClient } from '../admin-client.ts';
import { askCluster, nodeOf } from '../cluster-client.ts';
import { membersText, statusText } from '../cluster-text.ts';
import { usage } from '../parse.ts';
import { ADMIN_FLAG, answer, JSON_FLAG, type Verb } from '../verb.ts';
import { clusterDrain, clusterRemove } from './cluster-drain.ts';

const FLAGS = { ...ADMIN_FLAG, json: JSON_FLAG } as const;

export const clusterStatus: Verb = {
  name: 'cluster status',
  summary: 'Show the nodes of a cluster, who leads, and what waits or lies on one node only',
  flags: FLAGS,
  async run(call) {
    const cluster = await askCluster(call);
    return answer(call, cluster, () => statusText(cluster));
  },
};

export const clusterMembers: Verb = {
  name: 'cluster members',
  summary: 'Show the nodes that keep the metadata: their addresses, who votes and who leads',
  flags: FLAGS,
  async run(call) {
    const { meta } = await askCluster(call);
    if (meta === undefined)
      throw new RobustError('NOT_SUPPORTED', 'the metadata of this cluster is in an etcd', {
        hint: 'Ask that: etcdctl member list',
      });
    return answer(call, meta, () => membersText(meta));
  },
};

export const clusterMove: Verb = {
  name: 'cluster move',
  summary: 'Give a shard to another node',
  operands: 'TOPIC SHARD',
  minOperands: 2,
  flags: { ...ADMIN_FLAG, to: { value: 'NODE', help: 'Required: the node that is to have it' }, json: JSON_FLAG },
  notes: ['A shard stays where its records are, when these lie on a disk of its node.'],
  async run(call) {
    const [topic, text = ''] = call.operands;
    if (!/^\d{1,9}$/.test(text)) throw usage(clusterMove, `${JSON.stringify(text)} is no shard`);
    const body = { topic, shard: Number(text), to: nodeOf(clusterMove, call.flags.get('to')) };
    await new AdminClient(call).json('POST', `${CLUSTER}/move`, body);
    return answer(call, body, () => `Shard ${text} of ${topic} goes to node ${body.to}.\n`);
  },
};

export const clusterBalance: Verb = {
  name: 'cluster balance',
  summary: 'Even out now how many shards the nodes have; the cluster does so by itself, slowly',
  flags: FLAGS,
  async run(call) {
    const result = await new AdminClient(call).json<{ moving: number }>('POST', `${CLUSTER}/balance`);
    return answer(
      call,
      result,
      () => `${result.moving === 0 ? 'Nothing has' : `${result.moving} shards have`} to move.\n`,
    );
  },
};

export const clusterRules: Verb = {
  name: 'cluster rules',
  summary: 'Show the rules and defaults of topics that hold on all nodes',
  flags: {
    ...ADMIN_FLAG,
    apply: { help: 'Those in the configuration of the node that answers hold for all from now on' },
    'accept-data-loss': { help: 'Apply them even if existing topics get a weaker engine or lose records' },
    json: JSON_FLAG,
  },
  notes: ['Change the configuration of a node, send it SIGHUP, then --apply.'],
  async run(call) {
    const admin = new AdminClient(call);
    const rules = call.flags.has('apply')
      ? await admin.json<Rules>('POST', `${CLUSTER}/rules/apply`, {
          acceptDataLoss: call.flags.has('accept-data-loss'),
        })
      : await admin.json<Rules>('GET', `${CLUSTER}/rules`);
    return answer(call, rules, () => {
      const told = rules.areSame ? '' : `\n# This node's configuration says:\n${yaml(rules.own)}`;
      return `${yaml(rules.shared)}${told}`;
    });
  },
};

export const clusterTransfer: Verb = {
  name: 'cluster transfer',
  summary: 'Let another node lead the metadata: the one that is closest, unless you name one',
  operands: '[NODE]',
  maxOperands: 1,
  flags: FLAGS,
  async run(call) {
    const [node] = call.operands;
    const to = node === undefined ? {} : { to: nodeOf(clusterTransfer, node) };
    await new AdminClient(call).json('POST', `${CLUSTER}/leader`, to);
    const { meta } = await askCluster(call);
    return answer(call, { leader: meta?.leader }, () => `Node ${meta?.leader || '?'} leads the metadata.\n`);
  },
};

export const clusterVerbs: readonly Verb[] = [
  clusterStatus,
  clusterMembers,
  clusterDrain,
  clusterRemove,
  clusterMove,
  clusterBalance,
  clusterRules,
  clusterTransfer,
];

type Rules = ReturnType<ClusterOperator['rules']>;

function yaml({ rules, defaults, autoCreate }: Rules['shared']): string {
  return stringify({ topics: rules.map(({ match, overrides }) => ({ match, ...overrides })), defaults, autoCreate });
}
