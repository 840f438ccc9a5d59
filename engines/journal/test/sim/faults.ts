import { REPLICA_TIMEOUT_MS } from '../../src/limits.ts';
import { flipFirstBatch } from './disk.ts';

/** Injects a random fault or operator action into the simulated world. */
export async function injectFault(world) {
  const machine = world.pick(world.machines);
  const { process, node, disk } = machine;
  const other = world.pick(world.machines.filter((one) => one !== machine)).node;
  const ms = 100 + world.random.next() * 3500;
  const later = (run) => void world.pause(ms).then(() => world.isOver || run());
  const kind = world.random.next();
  if (world.random.next() < 0.2) runOperatorAction(world, machine);
  if (world.random.next() < 0.5) machine.backup = { storage: disk.storage, copies: disk.backup() };
  if (world.random.next() < 0.3) await injectFaultCombination(world);
  else if (kind < 0.2) {
    if (process.isDead) return;
    world.kill(machine);
    if (world.random.next() < 0.3) await wipe(world, machine);
    else if (machine.backup?.storage === disk.storage) restore(world, machine);
    later(() => world.start(node));
  } else if (kind < 0.35) {
    if (process.isDead) return;
    world.say(`node ${node} is paused for ${Math.round(ms)} ms`);
    process.pause();
    later(() => process.resume());
  } else if (kind < 0.65) {
    const cuts = kind < 0.5 ? [`${node}>${other}`] : [`${node}>${other}`, `${other}>${node}`];
    world.say(`${cuts.join(' and ')} cut for ${Math.round(ms)} ms`);
    for (const cut of cuts) world.network.cuts.add(cut);
    later(() => {
      for (const cut of cuts) world.network.cuts.delete(cut);
    });
  } else if (kind < 0.75) {
    world.weather.slowMs = world.random.next() * 800;
    later(() => {
      world.weather.slowMs = 0;
    });
  } else if (kind < 0.8) {
    world.weather.isAway = true;
    later(() => {
      world.weather.isAway = false;
    });
  } else if (kind < 0.95) {
    if (world.brokers.includes(machine)) world.pick(world.shards).take(machine);
  } else await flipBit(world, disk);
}

/** Starts or cancels a node's drain, or changes a topic's replication. */
function runOperatorAction(world, machine) {
  const { configs } = world.layout;
  if (configs.length === 1) return;
  if (world.random.next() < 0.5) {
    machine.isDraining = !machine.isDraining;
    world.say(`node ${machine.node} ${machine.isDraining ? 'is drained' : 'stays'}`);
  } else {
    const shard = world.pick(world.shards);
    shard.config = world.pick(configs);
    world.alterations++;
    world.say(`${shard.name} has ${JSON.stringify(shard.config)}`);
  }
}

/** Combinations of faults that are only dangerous together, with random timing. */
async function injectFaultCombination(world) {
  const shard = world.pick(world.shards);
  const owner = shard.machine;
  const open = (await world.rows()).findLast(({ copy, state }) => state === 'OPEN' && copy.startsWith(shard.name));
  const others = world.machines.filter((machine) => machine !== owner);
  const replicas = others.filter(({ node }) => open?.replicas.some((disk) => disk.node === node));
  const candidates = replicas.length >= 2 ? replicas : others;
  const one = world.pick(candidates);
  const two = world.pick(candidates.filter((machine) => machine !== one));
  if ([owner, one, two].some(({ engine }) => engine === undefined)) return;
  const { cuts } = world.network;
  const pauseUpTo = (ms) => world.pause(world.random.next() * ms);
  const allLinks = [owner, one, two].flatMap((a) => [owner, one, two].map((b) => `${a.node}>${b.node}`));
  const kind = world.random.next();
  if (world.losses === 0 && world.random.next() < 0.2) {
    world.say(
      `node ${owner.node} is cut off from node ${one.node}, then crashes; node ${two.node} is restored from a backup`,
    );
    two.backup = { storage: two.disk.storage, copies: two.disk.backup() };
    cuts.add(`${owner.node}>${one.node}`);
    await pauseUpTo(600);
    for (const machine of [owner, two]) if (!machine.process.isDead) world.kill(machine);
    restore(world, two);
    await world.start(two.node);
    await pauseUpTo(1500);
  } else if (kind < 0.25) {
    world.say(
      `node ${one.node} takes over ${shard.name} without node ${owner.node} noticing; node ${two.node} restarts`,
    );
    for (const cut of [`${one.node}>${owner.node}`, `${owner.node}>${one.node}`]) cuts.add(cut);
    // a paused owner does not meet the fence before the restart
    if (world.random.next() < 0.7) owner.process.pause();
    shard.keepsSegmentOpen = true;
    shard.take(one);
    await pauseUpTo(60);
    world.kill(two);
    await pauseUpTo(100);
    await world.start(two.node);
    owner.process.resume();
    await pauseUpTo(1500);
  } else if (kind < 0.5) {
    world.say(
      `node ${owner.node} continues without node ${one.node}; then one remaining replica goes down and the other is wiped`,
    );
    cuts.add(`${owner.node}>${one.node}`);
    await world.pause(1200 + world.random.next() * 1000);
    const [down, wiped] = world.random.next() < 0.7 ? [two, owner] : [owner, two];
    world.kill(down);
    await pauseUpTo(100);
    if (world.random.next() < 0.7) shard.take(wiped);
    await pauseUpTo(world.random.next() < 0.5 ? 30 : 1500);
    world.kill(wiped);
    await wipe(world, wiped);
    await world.start(wiped.node);
    await pauseUpTo(1500);
    await world.start(down.node);
  } else if (kind < 0.6) {
    world.say(`node ${owner.node} finds node ${two.node} dead while node ${one.node} is behind, then crashes`);
    shard.keepsSegmentOpen = true;
    // after one lost request, the replica is behind until that request times out
    cuts.add(`${owner.node}>${one.node}`);
    await world.pause(100 + world.random.next() * 300);
    cuts.delete(`${owner.node}>${one.node}`);
    if (!two.process.isDead) world.kill(two);
    void world.maintain(owner);
    await pauseUpTo(REPLICA_TIMEOUT_MS / 2);
    if (!owner.process.isDead) world.kill(owner);
    await pauseUpTo(1500);
    if (two.process.isDead) await world.start(two.node);
  } else if (kind < 0.75) {
    world.say(`node ${owner.node} is cut off from node ${one.node}, then from node ${two.node}, then crashes`);
    cuts.add(`${owner.node}>${one.node}`);
    await pauseUpTo(500);
    cuts.add(`${owner.node}>${two.node}`);
    void world.maintain(owner);
    await pauseUpTo(4000);
    if (!owner.process.isDead) world.kill(owner);
  } else {
    world.say(
      `node ${owner.node} is cut off from node ${one.node}, and from node ${two.node} while it removes that replica; Meta is slow`,
    );
    world.weather.slowMs = 1500;
    shard.keepsSegmentOpen = true;
    cuts.add(`${owner.node}>${one.node}`);
    // the lost request times out after the link is back, so the retry succeeds while the replica is being removed
    await world.pause(REPLICA_TIMEOUT_MS - 100);
    cuts.delete(`${owner.node}>${one.node}`);
    await world.pause(100 + world.random.next() * 300);
    cuts.add(`${owner.node}>${two.node}`);
    await world.pause(500 + world.random.next() * 1000);
    if (!owner.process.isDead) world.kill(owner);
    world.weather.slowMs = 0;
  }
  shard.keepsSegmentOpen = false;
  for (const cut of allLinks) cuts.delete(cut);
  await pauseUpTo(1000);
  if (owner.process.isDead) await world.start(owner.node);
}

/**
 * Returns how many intact replicas a segment would have beyond the required minimum if the disk `without` were lost.
 * Disks of stopped nodes count.
 */
function spareReplicas(world, { state, replicas, quorum, copy }, without) {
  const others = world.machines.filter(({ disk }) => disk !== without);
  const isIntact = ({ storage }) =>
    others.some(({ disk }) => disk.storage === storage && !disk.marker.isCopy && !disk.copies.get(copy)?.isBad);
  return replicas.filter(isIntact).length - (state === 'SEALED' ? 1 : replicas.length - quorum + 1);
}

/**
 * Wipes a disk. A run's first disk loss happens regardless of the segment rows, because one loss must always be
 * survivable. Later losses happen only if every segment can tolerate them.
 */
async function wipe(world, { node, disk }) {
  if (world.losses > 0 && (await world.rows()).some((row) => spareReplicas(world, row, disk) < 0)) return;
  world.say(`the disk of node ${node} is wiped`);
  world.losses++;
  disk.wipe();
}

/** Restores a disk from its backup, but only as a run's first disk loss, which must always be survivable. */
function restore(world, { node, disk, backup }) {
  if (world.losses > 0) return;
  world.say(`the disk of node ${node} is restored from a backup`);
  world.losses++;
  disk.restore(backup.copies);
}

/** Flips a bit in a sealed copy. */
async function flipBit(world, disk) {
  for (const row of await world.rows()) {
    const copy = disk.copies.get(row.copy);
    const canCorrupt =
      row.state === 'SEALED' && copy?.sealed && copy.batches.length > 0 && spareReplicas(world, row, disk) >= 0;
    if (!canCorrupt) continue;
    world.say(`a bit is flipped in ${row.copy}`);
    flipFirstBatch(copy);
    copy.isBad = true;
    world.losses++;
    return;
  }
}
