/**
 * What makes a data directory that of a member:
 *
 *     raft/MEMBER   who it is
 *     raft/DISK     a name of its own, made before
 *     raft/TOKEN    by which members know each other, and new ones are let in
 *     raft/ADDRESS  where the others reached it last
 *     raft/PEERS    where it reached the others last, for when its rows cannot say
 *     raft/MARKER   tells the directory from a copy of it
 *     raft/log/     the Raft log
 *     raft/rows/    the database; of a node that was alone it was `meta/` before
 *
 * `rows` is moved there last: until then the node is alone, or was never started.
 *
 * A node without the role meta has `DISK`, `TOKEN` and, written last, `CLIENT`: who it is, and where the members are.
 */
import { createHash } from 'node:crypto';
import { open, readdir, readFile, rename, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import {
  type Clock,
  type DirectoryMarker,
  nodeFileSystem,
  openDirectoryMarker,
  type Random,
  type RestoreCheck,
  RobustError,
} from '@robustmq/core';
import { corrupt } from '../level-errors.ts';
import { RowsDirectory } from './copy.ts';
import { RaftLog } from './log/raft-log.ts';
import { type Place, Replica } from './replica.ts';

export interface Identity {
  /** Of the node. */
  readonly id: number;
  /** Of the directory: another one with the same id is another member. */
  readonly disk: string;
  /** Addresses of the members that were there when this one joined, by id. */
  readonly seeds: Readonly<Record<string, string>>;
  /** It went on alone after the others were lost, and has not yet passed what they may have known. */
  readonly isRecovered?: boolean;
  /** A leader has counted on entries that the log lacks. The next leader would not notice. */
  readonly hasOlderLog?: boolean;
  /** A leader lacked entries that are committed in this log. A copy of its rows would replace them unnoticed. */
  readonly hasForkedLog?: boolean;
}

/** Of a node without the role meta. */
export interface ClientIdentity extends Pick<Identity, 'id' | 'disk'> {
  /** Of the members, when it last heard of them. */
  readonly addresses: readonly string[];
}

const MIN_TOKEN = 16;
/** What the log begins behind in a cluster that was founded on rows that were there: nobody can do without a copy of them. */
const FIRST = { index: 1, term: 1 } as const;

export class MemberDirectory {
  readonly rows: RowsDirectory;
  readonly tokenFile: string;
  readonly #dir: string;
  readonly #alone: string;

  /** @param dir `raft`; @param alone `meta`, of a node that is no member */
  constructor(dir: string, alone: string) {
    this.#dir = dir;
    this.#alone = alone;
    this.rows = new RowsDirectory(dir);
    this.tokenFile = join(dir, 'TOKEN');
  }

  isMember(): Promise<boolean> {
    return this.rows.isThere();
  }

  async identity(): Promise<Identity> {
    const file = join(this.#dir, 'MEMBER');
    try {
      return JSON.parse(await readFile(file, 'utf8')) as Identity;
    } catch (cause) {
      throw corrupt(file, 'it does not say which member this is', cause);
    }
  }

  /** `undefined`: it has not joined without the role meta. */
  async client(): Promise<ClientIdentity | undefined> {
    const file = join(this.#dir, 'CLIENT');
    try {
      return JSON.parse(await readFile(file, 'utf8')) as ClientIdentity;
    } catch (cause) {
      if ((cause as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
      throw corrupt(file, 'it does not say which node this is', cause);
    }
  }

  async noteClient(identity: ClientIdentity, token: string): Promise<void> {
    for (const [name, text] of Object.entries({ TOKEN: token, CLIENT: JSON.stringify(identity) })) {
      await replace(join(this.#dir, name), `${text}\n`);
      await nodeFileSystem.syncDirectory(this.#dir);
    }
  }

  /** Where the member was last reached, so that it is noticed when a copy of its directory is started elsewhere. */
  async lastAddress(): Promise<string | undefined> {
    return (await readFile(join(this.#dir, 'ADDRESS'), 'utf8').catch(() => undefined))?.trim();
  }

  noteAddress(address: string): Promise<void> {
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

  async notePeers(peers: Identity['seeds']): Promise<void> {
    await replace(join(this.#dir, 'PEERS'), `${JSON.stringify(peers)}\n`);
    await nodeFileSystem.syncDirectory(this.#dir);
  }

  token(): Promise<string> {
    return readToken(this.tokenFile);
  }

  openMarker(check: RestoreCheck, clock: Clock): Promise<DirectoryMarker> {
    return openDirectoryMarker(this.#dir, { check, clock });
  }

  openLog(): Promise<RaftLog> {
    return RaftLog.open({ dir: join(this.#dir, 'log'), fs: nodeFileSystem });
  }

  /** What the directory will be known by: the same one also for who is interrupted and asks to join again. */
  async disk(random: Random): Promise<string> {
    const file = join(this.#dir, 'DISK');
    try {
      return (await readFile(file, 'utf8')).trim();
    } catch {
      const disk = random.uuid();
      await nodeFileSystem.mkdir(this.#dir);
      await write(file, `${disk}\n`);
      await nodeFileSystem.syncDirectory(this.#dir);
      return disk;
    }
  }

  /** @param token changes it, too */
  async renew(identity: Identity, token?: string): Promise<void> {
    if (token !== undefined) await replace(this.tokenFile, `${token}\n`);
    await replace(join(this.#dir, 'MEMBER'), `${JSON.stringify(identity)}\n`);
    await nodeFileSystem.syncDirectory(this.#dir);
  }

  /** Makes this node, with all its metadata, the first member. */
  async found(identity: Identity, token: string): Promise<void> {
    const { id } = identity;
    await this.#begin(identity, token);
    const log = await this.openLog();
    log.restart(FIRST.index, FIRST.term, { term: FIRST.term, vote: 0, commit: FIRST.index });
    log.close();
    await placeRows(this.#alone, { ...FIRST, members: { voters: [id], learners: [] } });
    await this.#finish(this.#alone);
  }

  /** Makes it a member that has nothing yet. */
  async join(identity: Identity, token: string): Promise<void> {
    await this.#begin(identity, token);
    const rows = join(this.#dir, 'rows.new');
    await placeRows(rows, { index: 0, term: 0, members: { voters: [], learners: [] } });
    await this.#finish(rows);
  }

  /** The node has run alone before. */
  async hasOwnData(): Promise<boolean> {
    return (await readdir(this.#alone)).length > 0;
  }

  /** @throws DATA_FOREIGN: the node has metadata of its own */
  async refuseOwnData(): Promise<void> {
    if (!(await this.hasOwnData())) return;
    throw new RobustError('DATA_FOREIGN', `${dirname(this.#alone)} holds a node with metadata of its own`, {
      hint: 'Only a node with an empty data directory can join. Name a new one, or let the others join this node',
    });
  }

  async #begin(identity: Identity, token: string): Promise<void> {
    // of an attempt that did not get to its end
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
  const hint = `Write a secret of at least ${MIN_TOKEN} letters into a file that this user may read, the same for all nodes of the cluster`;
  let token: string;
  try {
    token = (await readFile(file, 'utf8')).trim();
  } catch (cause) {
    throw new RobustError('TOKEN_INVALID', `the token file ${file} cannot be read`, { hint, cause });
  }
  if (token.length < MIN_TOKEN)
    throw new RobustError('TOKEN_INVALID', `the token in ${file} has only ${token.length} letters`, { hint });
  return token;
}

/** What members call their cluster when they greet each other: who does not have the token cannot know it. */
export function nameOfCluster(token: string): string {
  return `meta-${createHash('sha256').update(`robustmq meta ${token}`).digest('hex').slice(0, 32)}`;
}

export function isNameOfCluster(name: string): boolean {
  return /^meta-[0-9a-f]{32}$/.test(name);
}

async function placeRows(path: string, place: Place): Promise<void> {
  const rows = await Replica.open(path);
  await rows.moveTo(place);
  await rows.close();
}

async function replace(path: string, text: string): Promise<void> {
  await write(`${path}.new`, text);
  await rename(`${path}.new`, path);
}

async function write(path: string, text: string): Promise<void> {
  await using file = await open(path, 'w', 0o600);
  await file.writeFile(text);
  await file.datasync();
}
