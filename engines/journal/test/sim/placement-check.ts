import { hasRole } from '@robustmq/core';

/**
 * Describes the placement errors of a sealed segment after faults have ended. Shares no code with the engine's
 * placement.
 */
export function misplacements({ copy, replicas, end }, wanted, machines) {
  const wrong = [];
  const named = machines.filter(({ disk }) => replicas.some(({ storage }) => storage === disk.storage));
  const fit = machines.filter(({ traits, isDraining }) => hasRole(traits, 'journal') && !isDraining);
  const onFit = named.filter((machine) => fit.includes(machine));
  const where = `${copy} is on nodes ${named.map(({ node }) => node)}`;
  if (named.length > wanted || onFit.length < Math.min(wanted, fit.length)) wrong.push(`${where}, and wants ${wanted}`);
  if (zones(onFit) < Math.min(wanted, zones(fit))) wrong.push(`${where}, in too few zones`);
  for (const { node, disk } of machines) {
    const found = disk.copies.get(copy);
    const isNamed = replicas.some(({ storage }) => storage === disk.storage);
    if (isNamed && !(found?.end >= end)) wrong.push(`${copy} on node ${node} ends at ${found?.end}, not ${end}`);
    if (!isNamed && found !== undefined) wrong.push(`${where}, and is left over on node ${node}`);
  }
  return wrong;
}

function zones(machines) {
  return new Set(machines.map(({ node, traits }) => traits.zone ?? node)).size;
}
