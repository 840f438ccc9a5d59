import { hasRole } from '@robustmq/core';

/**
 * Describes the placement errors of a sealed segment after faults have ended. Shares no code with the engine's
 * placement.
 */
export function misplacements({ copy, replicas, end }, wanted, machines) {
  const errors = [];
  const holders = machines.filter(({ disk }) => replicas.some(({ storage }) => storage === disk.storage));
  const eligible = machines.filter(({ traits, isDraining }) => hasRole(traits, 'journal') && !isDraining);
  const eligibleHolders = holders.filter((machine) => eligible.includes(machine));
  const where = `${copy} is on nodes ${holders.map(({ node }) => node)}`;
  if (holders.length > wanted || eligibleHolders.length < Math.min(wanted, eligible.length))
    errors.push(`${where}, but should have ${wanted} replicas`);
  if (zones(eligibleHolders) < Math.min(wanted, zones(eligible))) errors.push(`${where}, in too few zones`);
  for (const { node, disk } of machines) {
    const found = disk.copies.get(copy);
    const isReplica = replicas.some(({ storage }) => storage === disk.storage);
    if (isReplica && !(found?.end >= end)) errors.push(`${copy} on node ${node} ends at ${found?.end}, not ${end}`);
    if (!isReplica && found !== undefined) errors.push(`${where}, and is left over on node ${node}`);
  }
  return errors;
}

function zones(machines) {
  return new Set(machines.map(({ node, traits }) => traits.zone ?? node)).size;
}
