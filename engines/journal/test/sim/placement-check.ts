import { hasRole } from '@robustmq/core/internal/broker';
import { segmentCodec } from '../../src/rows.ts';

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
  if (holders.length > wanted || eligibleHolders.length < Math.min(wanted, hosts(eligible)))
    errors.push(`${where}, but should have ${wanted} replicas`);
  if (zones(eligibleHolders) < Math.min(wanted, zones(eligible))) errors.push(`${where}, in too few zones`);
  if (hosts(holders) < holders.length && hosts(eligible) > 1) errors.push(`${where}, of which two share a machine`);
  for (const { node, disk } of machines) {
    const found = disk.copies.get(copy);
    const isReplica = replicas.some(({ storage }) => storage === disk.storage);
    if (isReplica && !(found?.end >= end)) errors.push(`${copy} on node ${node} ends at ${found?.end}, not ${end}`);
    if (!isReplica && found !== undefined) errors.push(`${where}, and is left over on node ${node}`);
  }
  return errors;
}

/**
 * Checks each commit that creates or seals a segment, and each in which a sealed segment's replica is replaced by one
 * on another running disk.
 */
export async function watchMoves(world, meta) {
  const rows = new Map();
  const holdersOf = (row) =>
    world.machines.filter(({ disk }) => row.replicas.some((one) => one.storage === disk.storage));
  for await (const events of meta.watch({ prefix: 'segment/', from: 0, signal: new AbortController().signal }))
    for (const { key, value } of events) {
      const [old, row] = [rows.get(key), segmentCodec.decode(value, key)];
      rows.set(key, row);
      const after = holdersOf(row);
      const sharesMachine = hosts(after) < after.length;
      if (old?.state !== 'SEALED') {
        if (sharesMachine) world.violation(`${row.copy} is ${row.state} with two replicas on one machine`);
        continue;
      }
      const before = holdersOf(old);
      const target = after.find((machine) => !before.includes(machine));
      if (target === undefined || before.every((machine) => after.includes(machine))) continue;
      world.moves++;
      world.say(`${row.copy} has moved to node ${target.node}`);
      if (after.length < before.length) world.violation(`${row.copy} has fewer replicas after a move`);
      if (sharesMachine) world.violation(`${row.copy} has two replicas on one machine after a move`);
      if (zones(after) < zones(before)) world.violation(`${row.copy} is in fewer zones after a move`);
      if (!target.disk.marker.isCopy && !(target.disk.copies.get(row.copy)?.end >= row.end))
        world.violation(`${row.copy} has moved to node ${target.node}, which does not have all of it`);
    }
}

/** The number of different `node.machine` settings. */
function hosts(machines) {
  return new Set(machines.map(({ node, traits }) => traits.machine ?? node)).size;
}

function zones(machines) {
  return new Set(machines.map(({ node, traits }) => traits.zone ?? traits.machine ?? node)).size;
}
