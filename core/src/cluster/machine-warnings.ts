/** Warnings about nodes that share a machine, and so add less redundancy than they appear to. */
import { countMachines, hasRole } from '../broker/roles.ts';
import type { StorageProblem } from '../engine/status.ts';
import type { QuorumOptions } from './quorums.ts';

export function machineWarnings(options: QuorumOptions): StorageProblem[] {
  const details = [missingReplicas(options), sharedVoters(options), scheduledTogether(options)];
  return details.flatMap((detail) =>
    detail === undefined ? [] : { code: 'TOO_FEW_MACHINES', where: 'cluster', detail },
  );
}

function missingReplicas({ nodes, engines, topics }: QuorumOptions): string | undefined {
  const journals = nodes.filter((node) => hasRole(node, 'journal'));
  const machines = countMachines(journals);
  if (machines === journals.length) return undefined;
  for (const { name, settings } of topics) {
    const wanted = engines.get(settings.engine)?.engine.replication?.replicas?.(settings.engineSettings) ?? 0;
    if (wanted > machines)
      return `new segments of topic ${name} get ${machines} of ${wanted} replicas, because journal nodes share a machine. Add a journal node on another machine, or correct node.machine`;
  }
  return undefined;
}

function sharedVoters({ nodes, voters }: QuorumOptions): string | undefined {
  const voting = nodes.filter(({ id }) => voters.includes(id));
  for (const { machine } of voting) {
    const together = voting.flatMap((node) => (machine !== undefined && node.machine === machine ? node.id : []));
    if (together.length > 1 && 2 * together.length >= voters.length)
      return `Meta loses its majority if machine ${machine} fails, because the voters ${together.join(', ')} run on it. Give the role meta to one node on each machine`;
  }
  return undefined;
}

function scheduledTogether({ nodes, voters }: QuorumOptions): string | undefined {
  const members = nodes.filter((node) => hasRole(node, 'journal') || voters.includes(node.id));
  for (const { scheduledOn } of members) {
    if (scheduledOn === undefined) continue;
    const together = members.filter((node) => node.scheduledOn === scheduledOn);
    if (countMachines(together) > 1)
      return `the members ${together.map(({ id }) => id).join(', ')} all run on machine ${scheduledOn}. Its failure can stop the cluster, and can lose records if it holds their volumes. Give each member its own machine`;
  }
  return undefined;
}
