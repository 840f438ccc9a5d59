/**
 * Failure scenarios that random faults rarely produce. Each starts on a healthy cluster, while the simulated clients
 * keep checking that nothing is lost.
 */
import { admit } from '../../../src/raft/join.ts';
import { KILLED, Node, REPLACE_AFTER_MS } from './node.ts';

/** Writes must resume within this time. */
const RESUME_MS = 10_000;
/** Long enough for several elections. */
const IDLE_MS = 6000;

export const SCENARIOS = [
  restoredBesideAbsentVoters,
  restoredBesideLeader,
  allRestored,
  allMoved,
  wipedNodeFoundsAgain,
  slowLeader,
  hangingDatabase,
  frozenLeader,
  voterStaysDead,
  spareDiesDuringReplacement,
];

/**
 * The restored copy and the voters that were down form a majority, but must wait for the members that have the commits.
 */
async function restoredBesideAbsentVoters(world) {
  const [copy, ...others] = world.voters();
  const absent = others.slice(0, others.length / 2);
  const backup = copy.backUp();
  kill(absent);
  await world.expectWrites([copy], RESUME_MS);
  await world.pause(2000);
  kill(world.nodes.values());
  copy.restore(backup);
  for (const node of [copy, ...absent]) await world.start(node);
  await world.pause(IDLE_MS);
  await startAll(world);
}

/**
 * A member is restored while the leader keeps running. With five voters, a second voter is also down, and the remaining
 * three are enough to compare logs with.
 */
async function restoredBesideLeader(world) {
  const [copy, dead, ...others] = world.voters();
  const backup = copy.backUp();
  await world.pause(2000);
  kill(others.length > 1 ? [copy, dead] : [copy]);
  copy.restore(backup);
  await world.start(copy);
  await world.expectWrites([copy], RESUME_MS);
  if (copy.marker.isCopy) world.blame(`${copy.id} serves requests, but is still marked as a restored copy`);
  await startAll(world);
}

/** All members are restored, and a minority's backups are older than the rest. */
async function allRestored(world) {
  const voters = world.voters();
  const older = new Map(voters.slice(0, voters.length / 2).map((node) => [node, node.backUp()]));
  await world.pause(2000);
  kill(world.nodes.values());
  for (const node of world.nodes.values()) node.restore(older.get(node) ?? node.backUp());
  await startAll(world);
}

/** All members change address and know only one member's new address. */
async function allMoved(world) {
  const [seed] = world.voters();
  kill(world.nodes.values());
  for (const node of world.nodes.values()) node.address = `moved:${node.id}`;
  for (const node of world.nodes.values()) node.seeds = [seed.address];
  await startAll(world);
  for (const { id, address, client } of world.nodes.values())
    await admit(client, world.random, { id, disk: `${id}`, address });
}

/** A wiped node founds a new cluster before the other members contact it, and must stop on their first message. */
async function wipedNodeFoundsAgain(world) {
  const [lost, ...others] = world.voters();
  kill([lost]);
  const wiped = new Node(lost.id, world);
  world.nodes.set(lost.id, wiped);
  await wiped.prepare([lost.id]);
  await wiped.start();
  await world.expectWrites(others, RESUME_MS);
  await world.pause(IDLE_MS);
  if (!wiped.hasMetFormerCluster) world.blame(`${lost.id} keeps running a second cluster`);
  kill([wiped]);
  world.nodes.set(lost.id, lost);
  await startAll(world);
}

async function slowLeader(world) {
  const leader = world.leader();
  leader.syncMs = 100 + world.random.next() * 400;
  await expectHandover(world, leader);
  leader.syncMs = 0;
}

/** Simulates a fully blocked libuv thread pool: the log is still written, but the database is not. */
async function hangingDatabase(world) {
  const leader = world.leader();
  const hang = Promise.withResolvers();
  leader.hang = hang.promise;
  await expectHandover(world, leader);
  leader.hang = undefined;
  hang.resolve(undefined);
}

/** Simulates a log write that never returns, which blocks the member's thread. */
async function frozenLeader(world) {
  const leader = world.leader();
  leader.process.pause();
  await expectHandover(world, leader);
  leader.process.resume();
}

/** After the replacement, the cluster tolerates as many failures as before. The former voter returns during them. */
async function voterStaysDead(world) {
  await world.ensureSpare();
  const [dead] = world.voters();
  kill([dead]);
  await world.pause(REPLACE_AFTER_MS + RESUME_MS);
  const voters = world.voters();
  if (voters.includes(dead)) world.blame(`${dead.id} is dead, and still has its vote`);
  kill(voters.splice(0, voters.length / 2));
  await world.expectWrites(voters, RESUME_MS);
  await world.start(dead);
  await world.expectWrites([dead], RESUME_MS);
  await startAll(world);
}

async function spareDiesDuringReplacement(world) {
  await world.ensureSpare();
  const leader = world.leader();
  const voters = world.voters();
  const followers = voters.filter((node) => node !== leader);
  kill(followers.splice(0, followers.length / 2));
  while (new Set(world.voters()).symmetricDifference(new Set(voters)).size === 0) await world.pause(2);
  kill([...world.nodes.values()].filter((node) => !voters.includes(node)));
  await world.pause(IDLE_MS);
  await world.expectWrites([leader, ...followers], 1000);
  await startAll(world);
}

async function expectHandover(world, leader) {
  await world.pause(RESUME_MS - 3000);
  if (world.leader() === leader) world.blame(`${leader.id} still leads`);
  const others = world.voters().filter((node) => node !== leader);
  await world.expectWrites(others, 500);
}

function kill(nodes) {
  for (const node of nodes) if (node.isUp) node.kill(KILLED);
}

async function startAll(world) {
  for (const node of world.nodes.values()) if (!node.isUp) await world.start(node);
  await world.expectWrites([...world.nodes.values()], RESUME_MS);
}
