import type { CoreValues } from './config.ts';
import { type Draft, valueIssue } from './draft.ts';
import type { ConfigIssue } from './issue.ts';

/** Checks the settings that contradict `node.disposable`. */
export function disposableIssues(draft: Draft, { node, roles, meta, engines }: CoreValues): ConfigIssue[] {
  if (node.disposable !== true) return [];
  const issues: ConfigIssue[] = [];
  const add = (message: string, hint: string): void =>
    void issues.push(valueIssue(draft, ['node', 'disposable'], message, hint));
  if (roles.join() !== 'broker')
    add('a disposable node keeps no state, so it can only have the role broker', 'Set roles: [broker]');
  if (draft.exactOrigin(['node', 'id']).kind !== 'default')
    add('a disposable broker gets a new id at every start', 'Leave out node.id');
  if (meta.use === 'etcd')
    add(
      'disposable brokers get their ids from the built-in Meta, and this node uses etcd',
      'Leave out node.disposable',
    );
  for (const [name, settings] of Object.entries(engines))
    if (settings.use === 'journal' && 'dir' in settings)
      add('a disposable broker keeps its files in its data directory only', `Leave out engines.${name}.dir`);
  return issues;
}
