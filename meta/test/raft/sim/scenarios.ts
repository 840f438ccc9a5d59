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
/** An index and term that no run reaches. */
const LONG_HISTORY = 100_000;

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
  foreignVolume,
  foreignVolumeWithUnknownId,
  snapshotBesideLaggingVoters,
  snapshotBesideLeader,
  swappedVolumes,
  clonedVolume,
  clonedLearner,
  twoMistakes,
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
  wiped.address = lost.address;
  wiped.diskId = 'wiped';
  await wiped.prepare([lost.id]);
  await wiped.start();
  await world.expectWrites(others, RESUME_MS);
  await world.pause(IDLE_MS);
  if (!wiped.hasMetFormerCluster) world.blame(`${lost.id} keeps running a second cluster`);
  kill([wiped]);
  world.nodes.set(lost.id, lost);
  await startAll(world);
}

/** A machine boots with its volume of an earlier cluster, which only its disk id gives away. */
async function foreignVolume(world) {
  const [own, ...others] = world.voters();
  kill([own]);
  const stranger = await startStranger(world, own.id, [own, ...others]);
  world.nodes.set(own.id, stranger);
  await world.pause(IDLE_MS);
  await world.expectWrites(others, RESUME_MS);
  if (stranger.status.leader !== 0) world.blame(`the foreign volume of ${own.id} takes part in the cluster`);
  kill([stranger]);
  world.nodes.set(own.id, own);
  await startAll(world);
}

/** The leader of another cluster, with an id that this one never had, looks for its learners at these addresses. */
async function foreignVolumeWithUnknownId(world) {
  const name = ({ client }, id) => client.commit({ id, puts: [{ key: 'cluster/id', value: Buffer.from(id) }] });
  await name(world.leader(), 'current');
  await world.pause(1000);
  const stranger = await startStranger(world, 9, [{ id: 9 }]);
  await name(stranger, 'earlier');
  for (const { id, address, diskId } of world.voters())
    await admit(stranger.client, world.random, { id, address, disk: diskId });
  await world.pause(IDLE_MS);
  await world.expectWrites([...world.nodes.values()], 1000);
  kill([stranger]);
}

async function startStranger(world, id, voters) {
  const stranger = new Node(id, world, 'foreign');
  stranger.address = world.nodes.get(id)?.address ?? stranger.address;
  stranger.diskId = 'foreign';
  await stranger.prepare(
    voters.map((voter) => voter.id),
    LONG_HISTORY,
  );
  await stranger.start();
  return stranger;
}

/** Like `restoredBesideAbsentVoters`, but only the voters that were down know that the disk went back in time. */
async function snapshotBesideLaggingVoters(world) {
  const [copy, ...others] = world.voters();
  const absent = others.slice(0, others.length / 2);
  const snapshot = copy.backUp();
  await world.pause(3000);
  kill(absent);
  await world.expectWrites([copy], RESUME_MS);
  await world.pause(2000);
  kill(world.nodes.values());
  copy.restore(snapshot, { isBlockLevel: true });
  for (const node of [copy, ...absent]) await world.start(node);
  await world.pause(IDLE_MS);
  await startAll(world);
}

/** The snapshot is so recent that usually only the leader knows of later entries. */
async function snapshotBesideLeader(world) {
  const copy = world.voters().find((node) => node !== world.leader());
  const snapshot = copy.backUp();
  await world.expectWrites([copy], RESUME_MS);
  await world.pause(10);
  kill([copy]);
  copy.restore(snapshot, { isBlockLevel: true });
  await startAll(world);
}

/** Two machines boot with each other's volume. */
async function swappedVolumes(world) {
  const [one, other] = world.voters();
  kill([one, other]);
  [one.address, other.address] = [other.address, one.address];
  await startAll(world);
}

/** A clone starts at another address, and tells the others that the member has moved there. */
async function clonedVolume(world, original = world.voters()[0]) {
  const clone = new Node(original.id, world, 'clone');
  clone.address = 'clone:1';
  clone.restore(original.backUp(), { isBlockLevel: true });
  await clone.start();
  for (let round = 0; round < 6; round++) {
    await world.pause(1000);
    await world.expectWrites([original], 500);
  }
  kill([clone]);
}

async function clonedLearner(world) {
  await world.ensureSpare();
  await world.pause(IDLE_MS);
  const voters = world.voters();
  await clonedVolume(
    world,
    [...world.nodes.values()].find((node) => !voters.includes(node)),
  );
}

/** The second mistake follows once the first is corrected, and the members have polled each other. */
async function twoMistakes(world) {
  const mistakes = [
    wipedNodeFoundsAgain,
    restoredBesideLeader,
    snapshotBesideLeader,
    swappedVolumes,
    clonedVolume,
    foreignVolume,
  ];
  for (let count = 0; count < 2; count++) {
    const mistake = mistakes[Math.floor(world.random.next() * mistakes.length)];
    world.say(mistake.name);
    await mistake(world);
    await world.pause(3000);
  }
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
