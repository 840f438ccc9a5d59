/**
 * The files in a member's data directory:
 *
 *     raft/MEMBER   the member's identity
 *     raft/DISK     the directory's unique id, created first
 *     raft/TOKEN    the secret that authenticates members and admits new ones
 *     raft/ADDRESS  this member's last advertised address
 *     raft/PEERS    the last known addresses of the others, for when the rows are unreadable
 *     raft/PROGRESS how far the other members had come, to notice one that was restored
 *     raft/MARKER   distinguishes the directory from a copy of it
 *     raft/log/     the Raft log
 *     raft/rows/    the database; formerly `meta/` if the node was standalone
 *
 * `rows` is moved into place last. Until then the node counts as standalone or new.
 *
 * A node without the role meta has `DISK`, `TOKEN` and, written last, `CLIENT` with its identity and the members'
 * addresses.
 */
import { createHash } from 'node:crypto';
import { readdir, readFile, rename, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { type Clock, nodeFileSystem, type Random, RobustError } from '@robustmq/core';
import { type DatedMarker, openDirectoryMarker, openFile, type RestoreCheck } from '@robustmq/core/internal/runtime';
import { hasReference } from '@robustmq/core/internal/settings';
import { corrupt } from '../level-errors.ts';
import { RowsDirectory } from './copy.ts';
import { RaftLog } from './log/raft-log.ts';
import type { PeerProgress } from './peer-progress.ts';
import { Replica, type RowsPosition } from './replica.ts';

export interface Identity {
  /** The node id. */
  readonly id: number;
  /** The directory's unique id. A different directory with the same node id is a different member. */
  readonly disk: string;
  /** Addresses of the members at the time this one joined, by id. */
  readonly seeds: Readonly<Record<string, string>>;
  /**
   * This member was recovered alone after the others were lost, and has not yet advanced past the state that the lost
   * members may have reached.
   */
  readonly isRecovered?: boolean;
  /** This member founded the cluster for a list of nodes, and none of the others is known to have joined yet. */
  readonly isForming?: boolean;
  /** A leader relied on entries that this log lacks. Persisted because the next leader would not notice. */
  readonly hasOlderLog?: boolean;
  /**
   * A leader lacked entries that are committed in this log. Persisted because a copy of its rows would silently replace
   * them.
   */
  readonly hasForkedLog?: boolean;
}

/** Identity of a node without the role meta. */
export interface ClientIdentity extends Pick<Identity, 'id' | 'disk'> {
  /** The last known addresses of the members. */
  readonly addresses: readonly string[];
}

const MIN_TOKEN_LENGTH = 16;
/**
 * In a cluster founded on existing rows, the log starts after this entry, which forces every new member to get a copy
 * of the rows.
 */
const INITIAL_POSITION = { index: 1, term: 1 } as const;

export class MemberDirectory {
  readonly rows: RowsDirectory;
  readonly tokenFile: string;
  readonly #dir: string;
  readonly #standaloneDir: string;

  /** @param dir the `raft` directory @param alone the `meta` directory of a standalone node */
  constructor(dir: string, alone: string) {
    this.#dir = dir;
    this.#standaloneDir = alone;
    this.rows = new RowsDirectory(dir);
    this.tokenFile = join(dir, 'TOKEN');
  }

  isMember(): Promise<boolean> {
    return this.rows.exists();
  }

  async identity(): Promise<Identity> {
    const file = join(this.#dir, 'MEMBER');
    try {
      return JSON.parse(await readFile(file, 'utf8')) as Identity;
    } catch (cause) {
      throw corrupt(file, 'it does not say which member this is', cause);
    }
  }

  /** `undefined` unless the node has joined without the role meta. */
  async client(): Promise<ClientIdentity | undefined> {
    const file = join(this.#dir, 'CLIENT');
    try {
      return JSON.parse(await readFile(file, 'utf8')) as ClientIdentity;
    } catch (cause) {
      if ((cause as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
      throw corrupt(file, 'it does not say which node this is', cause);
    }
  }

  async saveClient(identity: ClientIdentity, token: string): Promise<void> {
    for (const [name, text] of Object.entries({ TOKEN: token, CLIENT: JSON.stringify(identity) })) {
      await replace(join(this.#dir, name), `${text}\n`);
      await nodeFileSystem.syncDirectory(this.#dir);
    }
  }

  /** The member's last address, used to detect a copy of its directory that is started elsewhere. */
  async lastAddress(): Promise<string | undefined> {
    return (await readFile(join(this.#dir, 'ADDRESS'), 'utf8').catch(() => undefined))?.trim();
  }

  saveAddress(address: string): Promise<void> {
    return write(join(this.#dir, 'ADDRESS'), `${address}\n`);
  }

  /** Addresses by id. */
  async lastPeers(): Promise<Identity['seeds']> {
    try {
      return JSON.parse(await readFile(join(this.#dir, 'PEERS'), 'utf8'));
    } catch {
      return (await this.identity()).seeds;
    }
  }

  async savePeers(peers: Identity['seeds']): Promise<void> {
    await replace(join(this.#dir, 'PEERS'), `${JSON.stringify(peers)}\n`);
    await nodeFileSystem.syncDirectory(this.#dir);
  }

  async lastProgress(): Promise<PeerProgress['all']> {
    try {
      return { ...JSON.parse(await readFile(join(this.#dir, 'PROGRESS'), 'utf8')) };
    } catch {
      return {};
    }
  }

  async saveProgress(progress: PeerProgress['all']): Promise<void> {
    await replace(join(this.#dir, 'PROGRESS'), `${JSON.stringify(progress)}\n`);
    await nodeFileSystem.syncDirectory(this.#dir);
  }

  token(): Promise<string> {
    return readToken(this.tokenFile);
  }

  openMarker(check: RestoreCheck, clock: Clock): Promise<DatedMarker> {
    return openDirectoryMarker(this.#dir, { check, clock });
  }

  openLog(): Promise<RaftLog> {
    return RaftLog.open({ dir: join(this.#dir, 'log'), fs: nodeFileSystem });
  }

  /** The directory's unique id. It is persisted, so an interrupted join is retried with the same id. */
  async disk(random: Random): Promise<string> {
    const file = join(this.#dir, 'DISK');
    try {
      return (await readFile(file, 'utf8')).trim();
    } catch {
      const diskId = random.uuid();
      await nodeFileSystem.mkdir(this.#dir);
      await write(file, `${diskId}\n`);
      await nodeFileSystem.syncDirectory(this.#dir);
      return diskId;
    }
  }

  /** @param token if given, replaces the token as well */
  async saveIdentity(identity: Identity, token?: string): Promise<void> {
    if (token !== undefined) await replace(this.tokenFile, `${token}\n`);
    await replace(join(this.#dir, 'MEMBER'), `${JSON.stringify(identity)}\n`);
    await nodeFileSystem.syncDirectory(this.#dir);
  }

  /** Creates a cluster with this node as its first member, keeping the node's existing metadata. */
  async createCluster(identity: Identity, token: string): Promise<void> {
    const { id } = identity;
    await this.#begin(identity, token);
    const log = await this.openLog();
    log.restart(INITIAL_POSITION.index, INITIAL_POSITION.term, {
      term: INITIAL_POSITION.term,
      vote: 0,
      commit: INITIAL_POSITION.index,
    });
    log.close();
    await setRowsPosition(this.#standaloneDir, { ...INITIAL_POSITION, members: { voters: [id], learners: [] } });
    await this.#finish(this.#standaloneDir);
  }

  /** Makes this node a member with empty state. */
  async join(identity: Identity, token: string): Promise<void> {
    await this.#begin(identity, token);
    const rows = join(this.#dir, 'rows.new');
    await setRowsPosition(rows, { index: 0, term: 0, members: { voters: [], learners: [] } });
    await this.#finish(rows);
  }

  /** Whether the node has run standalone before. */
  async hasOwnData(): Promise<boolean> {
    return (await readdir(this.#standaloneDir)).length > 0;
  }

  /** @throws DATA_FOREIGN: the node has metadata of its own */
  async refuseOwnData(): Promise<void> {
    if (!(await this.hasOwnData())) return;
    throw new RobustError('DATA_FOREIGN', `${dirname(this.#standaloneDir)} holds a node with metadata of its own`, {
      hint: 'Only a node with an empty data directory can join. Use a new directory, or let the others join this node',
    });
  }

  /** @throws DATA_FOREIGN if a volume was mounted over the directory after `disk` was read */
  async refuseOtherDisk(disk: string): Promise<void> {
    if ((await readFile(join(this.#dir, 'DISK'), 'utf8').catch(() => disk)).trim() === disk) return;
    throw new RobustError('DATA_FOREIGN', `${dirname(this.#dir)} was replaced while this node waited for its cluster`, {
      hint: 'Start the node again, so that it uses the data that is there now',
    });
  }

  async #begin(identity: Identity, token: string): Promise<void> {
    await this.refuseOtherDisk(identity.disk);
    // remove leftovers of an interrupted attempt
    for (const name of ['log', 'rows.new']) await rm(join(this.#dir, name), { recursive: true, force: true });
    await write(join(this.#dir, 'MEMBER'), `${JSON.stringify(identity)}\n`);
    await write(this.tokenFile, `${token}\n`);
  }

  async #finish(rows: string): Promise<void> {
    await nodeFileSystem.syncDirectory(this.#dir);
    await rename(rows, this.rows.path);
    await nodeFileSystem.syncDirectory(this.#dir);
    await nodeFileSystem.syncDirectory(dirname(rows));
  }
}

/** @throws TOKEN_INVALID */
export async function readToken(file: string): Promise<string> {
  const hint = `Write a secret of at least ${MIN_TOKEN_LENGTH} characters into a file that this user may read, the same for all nodes of the cluster`;
  let token: string;
  try {
    token = (await readFile(file, 'utf8')).trim();
  } catch (cause) {
    throw new RobustError('TOKEN_INVALID', `the token file ${file} cannot be read`, { hint, cause });
  }
  if (hasReference(token))
    throw new RobustError('TOKEN_INVALID', `the token in ${file} contains an unexpanded reference to a variable`, {
      hint: `${hint}. If the cluster already uses this token, stop all nodes, and also write the new one to raft/TOKEN in each data directory`,
    });
  if (token.length < MIN_TOKEN_LENGTH)
    throw new RobustError('TOKEN_INVALID', `the token in ${file} has only ${token.length} characters`, { hint });
  return token;
}

/** The cluster name used in handshakes. It cannot be derived without the token. */
export function nameOfCluster(token: string): string {
  return `meta-${createHash('sha256').update(`robustmq meta ${token}`).digest('hex').slice(0, 32)}`;
}

export function isNameOfCluster(name: string): boolean {
  return /^meta-[0-9a-f]{32}$/.test(name);
}

async function setRowsPosition(path: string, place: RowsPosition): Promise<void> {
  const rows = await Replica.open(path);
  await rows.moveTo(place);
  await rows.close();
}

async function replace(path: string, text: string): Promise<void> {
  await write(`${path}.new`, text);
  await rename(`${path}.new`, path);
}

async function write(path: string, text: string): Promise<void> {
  await using file = await openFile(path, 'w', 0o600);
  await file.writeFile(text);
  await file.datasync();
}
