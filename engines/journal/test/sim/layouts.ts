const BROKER = { roles: ['broker'] };
const JOURNAL = { roles: ['journal'] };
const THREE = { nodes: [{}, {}, {}], configs: [{}] };
const FEW = [{}, { replicas: 2 }, { replicas: 3, quorum: 3 }];
const MANY = [{}, ...FEW, { replicas: 4, quorum: 2 }, { replicas: 5 }];

/** Cluster layouts, selected by seed: the traits of each node, and the settings that topics switch between. */
export const LAYOUTS = [
  THREE,
  { nodes: [BROKER, BROKER, JOURNAL, JOURNAL, JOURNAL], configs: [{}, ...FEW] },
  THREE,
  { nodes: ['a', 'a', 'b', 'b', 'c'].map((zone) => ({ zone })), configs: MANY },
  THREE,
  { nodes: [BROKER, { zone: 'a' }, { zone: 'a' }, { zone: 'a' }, { ...JOURNAL, zone: 'b' }, {}], configs: MANY },
  { nodes: [{}, {}, {}, {}], configs: FEW },
];
