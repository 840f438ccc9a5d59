import type { Command } from '../command.ts';

export const demo: Command = {
  name: 'demo',
  summary: 'Run a temporary node with generated traffic, to explore in the dashboard',
  flags: {},
  notes: [
    'Uses free ports on 127.0.0.1, and ignores your configuration and data.',
    'Control-C stops it and removes its temporary directory.',
  ],
  // imported lazily, because it loads the whole node
  run: async ({ io }) => (await import('../demo/run-demo.ts')).runDemo(io),
};
