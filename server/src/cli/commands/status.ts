import { buildName } from '../../build-name.ts';
import type { MemoryStatus } from '../../memory/memory-account.ts';
import { formatText } from '../../node/format-status.ts';
import { type NodeStatus, problemText } from '../../node/readiness.ts';
import { AdminClient } from '../admin-client.ts';
import { ADMIN_FLAG, type Command, EXIT, JSON_FLAG } from '../command.ts';
import { roughSize } from '../progress.ts';

export const status: Command = {
  name: 'status',
  summary: 'Show the state of a running node; exit code 5 when it is not ready',
  flags: { ...ADMIN_FLAG, json: JSON_FLAG },
  async run(call) {
    const state = await new AdminClient(call).get<NodeStatus>('/status.json');
    call.io.out(call.flags.has('json') ? `${JSON.stringify(state)}\n` : describe(state));
    return state.ready ? EXIT.ok : EXIT.notReady;
  },
};

function describe(state: NodeStatus): string {
  const lines = [
    `${state.ready ? 'ready' : `NOT READY (${state.phase})`}, version ${buildName(state)}, pid ${state.pid}, up ${Math.round(state.uptimeMs / 1000)} s`,
    `data       ${state.data}`,
    ...(state.format === undefined ? [] : [`format     ${formatText(state.format)}`]),
    ...state.listeners.map(({ protocol, host, port }) => `${protocol.padEnd(10)} ${host}:${port}`),
    ...state.engines.map(
      ({ instance, use, health }) =>
        `engine     ${instance} (${use}): ${health.status}${health.detail === '' ? '' : `, ${health.detail}`}`,
    ),
    ...(state.memory === undefined ? [] : describeMemory(state.memory)),
    ...(state.backup === undefined ? [] : [`backup     lost if every disk died now: ${state.backup.detail}`]),
    ...(state.backup?.keptBytes
      ? [`backup     stores keep ${roughSize(state.backup.keptBytes)} of deleted records for it`]
      : []),
    ...state.problems.map((problem) => `PROBLEM    ${problemText(problem)}`),
    ...(state.warnings ?? []).map((warning) => `WARNING    ${problemText(warning)}`),
  ];
  return `${lines.join('\n')}\n`;
}

function describeMemory(memory: MemoryStatus): string[] {
  const { totalBytes, residentBytes, pools, heaps, unexplainedBytes, mappedFileBytes } = memory;
  const size = (bytes: number, limit?: number): string =>
    `${Math.round(bytes / 2 ** 20)}${limit === undefined ? '' : ` of ${Math.round(limit / 2 ** 20)}`} MiB`;
  return [
    `memory     ${size(residentBytes, totalBytes)} resident, ${size(unexplainedBytes)} unexplained`,
    `heaps      ${heaps.map(({ thread, heapBytes }) => `${thread} ${size(heapBytes)}`).join(', ')}`,
    `buffers    ${heaps.map(({ thread, bufferBytes }) => `${thread} ${size(bufferBytes)}`).join(', ')}`,
    ...(mappedFileBytes === undefined ? [] : [`files      ${size(mappedFileBytes)} mapped`]),
    ...pools.map(({ name, usedBytes, limitBytes }) => `pool       ${name}: ${size(usedBytes, limitBytes)}`),
  ];
}
