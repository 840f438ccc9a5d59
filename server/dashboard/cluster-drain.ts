import type { NodeInCluster } from '@robustmq/core/internal/cluster';
import { h } from 'preact';
import { useRef } from 'preact/hooks';
import { call, url } from './api.ts';
import { Confirm } from './confirm.ts';
import { Form } from './form.ts';
import { count } from './format.ts';
import { card, note, type View } from './layout.ts';

export function drainButton({ id, state }: NodeInCluster, changed: () => void): View {
  const run = (): Promise<void> => call('POST', drainUrl(id), {}).then(changed);
  const effect =
    'Its shards move to other nodes, so that it can be stopped without an outage. The drain lasts until the node restarts or you undrain it.';
  return state === 'up' && h(Confirm, { action: 'Drain', name: `node ${id}`, run }, effect);
}

interface DrainProps {
  readonly node: NodeInCluster;
  readonly mayUndrain: boolean;
  changed(): void;
}

export function Drain({ node: { id, drain, isDecommissioning }, mayUndrain, changed }: DrainProps): View {
  const left = drain === undefined ? 0 : drain.shardsLeft + drain.segmentsLeft;
  // the node reports only what is left, so the bar starts from the most that this page has seen
  const most = useRef(1);
  most.current = Math.max(most.current, left);
  const submit = async (): Promise<string> => {
    await call('DELETE', drainUrl(id));
    changed();
    return '';
  };
  return card(
    `${isDecommissioning ? 'Decommission' : 'Drain'} of node ${id}`,
    drain && h('progress', { 'aria-label': 'Progress', max: most.current, value: most.current - left }),
    progressText(drain),
    mayUndrain && h(Form, { action: 'Undrain', submit }),
  );
}

function progressText(drain: NodeInCluster['drain']): View {
  if (drain === undefined) return note('The progress is unknown while Meta is unavailable.', 'warn');
  const { risks, canStop, shardsLeft, segmentsLeft } = drain;
  if (risks.length > 0) return note(`Stopping it would cause an outage: ${risks.join('; ')}.`, 'bad');
  if (canStop && segmentsLeft === 0) return note('The node can be stopped.', 'good');
  return note(`Shards to move: ${count(shardsLeft)}. Segments to copy: ${count(segmentsLeft)}.`);
}

function drainUrl(id: number): string {
  return url(['cluster', 'nodes', `${id}`, 'drain']);
}
