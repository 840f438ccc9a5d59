const BROKER = { roles: ['broker'] };
const JOURNAL = { roles: ['journal'] };
const THREE_NODES = { nodes: [{}, {}, {}], configs: [{}] };
const CONFIGS_UP_TO_3_REPLICAS = [{}, { replicas: 2 }, { replicas: 3, quorum: 3 }];
const CONFIGS_UP_TO_5_REPLICAS = [{}, ...CONFIGS_UP_TO_3_REPLICAS, { replicas: 4, quorum: 2 }, { replicas: 5 }];

/** Cluster layouts, selected by seed: the traits of each node, and the settings that topics switch between. */
export const LAYOUTS = [
  THREE_NODES,
  { nodes: [BROKER, BROKER, JOURNAL, JOURNAL, JOURNAL], configs: [{}, ...CONFIGS_UP_TO_3_REPLICAS] },
  THREE_NODES,
  { nodes: ['a', 'a', 'b', 'b', 'c'].map((zone) => ({ zone })), configs: CONFIGS_UP_TO_5_REPLICAS },
  THREE_NODES,
  {
    nodes: [BROKER, { zone: 'a' }, { zone: 'a' }, { zone: 'a' }, { ...JOURNAL, zone: 'b' }, {}],
    configs: CONFIGS_UP_TO_5_REPLICAS,
  },
  { nodes: [{}, {}, {}, {}], configs: CONFIGS_UP_TO_3_REPLICAS },
  { nodes: [...'xxyyzz'].map((machine) => ({ machine })), configs: CONFIGS_UP_TO_3_REPLICAS },
  { nodes: [...'xxxy'].map((machine) => ({ machine })), configs: [{}] },
];
