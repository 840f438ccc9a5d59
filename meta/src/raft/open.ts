import type { SecureContextOptions } from 'node:tls';
import { MessageChannel, Worker } from 'node:worker_threads';
import {
  type Clock,
  type Logger,
  type NodeRole,
  type Random,
  type RestoreCheck,
  RobustError,
  StorageError,
  systemClock,
  systemRandom,
  unpackError,
} from '@robustmq/core';
import type { LevelMeta } from '../level-meta.ts';
import { joinWith, refuseOtherId, seedsOf, untilReady } from './begin.ts';
import { RaftClient } from './client.ts';
import { refuseFormerCluster } from './former-cluster.ts';
import { admit, admitted, removeMember } from './join.ts';
import type { MemberStatus } from './member.ts';
import { MemberDirectory, readToken } from './member-directory.ts';
import { ThreadWatch } from './thread-watch.ts';
import type { ThreadMessage, ToThread, WorkerStart } from './worker.ts';

/** How long the thread may take to end by itself. */
const STOP_MS = 5000;
const BLOCKED = 'the thread of Meta has been blocked for seconds, most likely by a write: check the disk and its mount';

/** How a data directory becomes that of a member. One that is one already stays what it is. */
export type Beginning =
  /** The first one, with all the metadata it has. Without a token it makes one up. */
  | { readonly kind: 'init'; readonly tokenFile?: string | undefined }
  /** One more, with nothing. `at`: `host:port` of a member. */
  | { readonly kind: 'join'; readonly at: string; readonly tokenFile: string };

export interface RaftMetaOptions {
  /** Of the member: `raft` in the data directory. */
  readonly dir: string;
  /** Of the database of a node that is no member: `meta` there. */
  readonly alone: string;
  readonly host: string;
  readonly port: number;
  /** `host:port` where the other members reach this one, if not that. */
  readonly advertised?: string | undefined;
  /** `host:port` of members, tried when the stored addresses do not answer. */
  readonly seeds?: readonly string[] | undefined;
  /** When `dir` is suspected of being restored from a backup; `copies` by default. */
  readonly restoreCheck?: RestoreCheck | undefined;
  /** Both ends show a certificate; the authorities sign nodes of the cluster and nothing else. */
  readonly tls?: SecureContextOptions | undefined;
  /** Only where somebody has chosen it. */
  readonly nodeId?: number | undefined;
  /** All by default. Without `meta` the node is no member, listens nowhere, and asks the members by gRPC. */
  readonly roles?: readonly NodeRole[];
  readonly begin?: Beginning | undefined;
  readonly clock?: Clock;
  readonly random?: Random;
  readonly logger: Logger;
  /** Told whom to ask how it goes, while it waits for the other members. */
  readonly opening?: ((meta: Pick<LevelMeta, 'health'>) => void) | undefined;
  /** Told how to give it other certificates, before it waits: an expired one may be what it waits for. */
  readonly renewable?: (useTls: MetaMember['useTls']) => void;
  /** Ends the wait for the other members. */
  readonly signal?: AbortSignal;
}

/** This node as a member of a cluster, and what an operator does with the others. */
export interface MetaMember {
  /** Of the node: the cluster may have chosen it. */
  readonly nodeId: number;
  /** It was the first one. */
  readonly isFounder: boolean;
  /** It went on alone after most others were lost: Meta may lack the last commits. Until `passed` is called, at each start. */
  readonly isRecovered: boolean;
  passed(): Promise<void>;
  /** From now on others may join. */
  letIn(): void;
  /** For connections from now on; where it began without TLS nothing changes. */
  useTls(tls: SecureContextOptions): void;
  status(): Promise<MemberStatus>;
  /** For good. @throws INVALID_ARGUMENT: there is no such member, or no other one */
  remove(id: number): Promise<void>;
  /** Lets another member lead: the named one, or the one that has most of the log. */
  transfer(to?: number): Promise<void>;
  /** Who has what is in this file can join. */
  readonly tokenFile: string;
}

/** What `openRaftMeta` does. */
export async function openMember(options: RaftMetaOptions): Promise<LevelMeta & { readonly member: MetaMember }> {
  const { dir, alone, host, port, tls, roles, clock = systemClock, random = systemRandom, logger } = options;
  const { advertised: address = host.includes(':') ? `[${host}]:${port}` : `${host}:${port}` } = options;
  const directory = new MemberDirectory(dir, alone);
  if (await directory.isMember()) await refuseOther(directory, options.begin);
  else await begin(directory, address, options);
  const identity = await directory.identity();
  const { id, disk, seeds } = identity;
  refuseOtherId(id, options);

  const session = `${id}-${random.uuid()}`;
  const { port1, port2 } = new MessageChannel();
  const client = new RaftClient(port1, session, logger);
  const thread = new MemberThread({
    dir,
    alone,
    listen: { host, port },
    address,
    tls,
    seeds: seedsOf(options),
    restoreCheck: options.restoreCheck,
    session,
    port: port2,
  });
  thread.ended = (error) => client.end(error);
  const close = async (): Promise<void> => {
    client.close();
    await thread.stop(clock);
  };
  const interrupt = (): void => client.end(new StorageError('ABORTED', 'the node is stopping'));
  options.signal?.addEventListener('abort', interrupt);
  try {
    await thread.opened;
    options.renewable?.((now) => thread.useTls(now));
    options.opening?.({ health: () => thread.health ?? client.health() });
    await untilReady(options, () => client.get(''));
    // the first member has no row yet; before it has one nobody may be let in
    admitted(await admit(client, random, { id, disk, address, ...(roles && { roles }) }));
  } catch (error) {
    await close();
    throw error;
  } finally {
    options.signal?.removeEventListener('abort', interrupt);
  }
  return {
    member: {
      nodeId: id,
      isFounder: Object.keys(seeds).length === 0,
      isRecovered: identity.isRecovered === true,
      passed: () => directory.renew({ id, disk, seeds }),
      useTls: (now) => thread.useTls(now),
      letIn: () => client.letIn((request) => admit(client, random, request)),
      status: () => client.status(),
      remove: (member) => removeMember(client, member, { clock, random }),
      transfer: (to) => client.transfer(to),
      tokenFile: directory.tokenFile,
    },
    health: () => thread.health ?? client.health(),
    get: (key) => client.get(key),
    list: (asked) => client.list(asked),
    commit: (mutation) => client.commit(mutation),
    commitEach: (mutations) => client.commitEach(mutations),
    watch: (asked) => client.watch(asked),
    close,
  };
}

/** Flags that made it a member may stay; those that name another cluster are a mistake. */
async function refuseOther(directory: MemberDirectory, begin: Beginning | undefined): Promise<void> {
  if (begin?.kind !== 'join') return;
  const asked = await readToken(begin.tokenFile).catch(() => undefined); // it may be gone by now
  if (asked === undefined || asked === (await directory.token())) return;
  throw new RobustError('DATA_FOREIGN', 'this node is a member of another cluster: it has another token', {
    hint: 'Name an empty data directory to join this one, or leave out --join to go on in the other',
  });
}

async function begin(directory: MemberDirectory, address: string, options: RaftMetaOptions): Promise<void> {
  const { begin: how, nodeId, clock = systemClock, random = systemRandom, logger } = options;
  if ((await directory.client()) !== undefined)
    throw new RobustError('ROLES_INVALID', 'this node has joined without the role meta, and roles has it now', {
      hint: 'Take meta out of roles. To add a member of Meta, let a node join with an empty data directory',
    });
  if (how === undefined)
    throw new RobustError('NOT_A_MEMBER', 'this node is not a member of a cluster yet', {
      hint: 'Start it once with --cluster init to found one, or with --join HOST:PORT --token-file FILE to join one',
    });
  if (how.kind === 'init') {
    const token = how.tokenFile === undefined ? `${random.uuid()}${random.uuid()}` : await readToken(how.tokenFile);
    if (!(await directory.hasOwnData())) await refuseFormerCluster({ ...options, clock, random }, token);
    await directory.found({ id: nodeId ?? 1, disk: await directory.disk(random), seeds: {} }, token);
    logger.info({ tokenFile: directory.tokenFile }, 'this node has founded a cluster: others join with this token');
    return;
  }
  const { token, ...identity } = await joinWith(directory, { ...how, address }, options);
  await directory.join(identity, token);
}

/** The member's thread. */
class MemberThread {
  /** Told when it ends though nobody has asked for it. */
  ended: (error: StorageError) => void = () => {};
  readonly opened: Promise<void>;
  readonly #worker: Worker;
  readonly #exited: Promise<void>;
  readonly #watch = new ThreadWatch(systemClock);
  #failure: string | undefined;
  #isStopping = false;

  constructor(start: WorkerStart) {
    this.#worker = new Worker(
      new URL(import.meta.url.endsWith('.ts') ? './worker.ts' : './worker.js', import.meta.url),
      // flags of the main thread (a test runner's, a debugger's) are not for it
      { name: 'robustmq-meta', workerData: start, transferList: [start.port], execArgv: [] },
    );
    this.#exited = new Promise((resolve) => this.#worker.once('exit', () => resolve()));
    this.opened = new Promise((resolve, reject) => {
      this.#worker.on('message', (message: ThreadMessage) => {
        if (message.kind === 'open') resolve();
        else if (message.kind === 'beat') this.#watch.beat();
        else reject(unpackError(message.error));
      });
      const died = (error: Error): void => {
        if (this.#failure !== undefined) return;
        this.#failure = `the thread of Meta has ended: ${error.message}`;
        const told = new StorageError('META_UNAVAILABLE', this.#failure, { cause: error, hint: 'Restart the node' });
        reject(told);
        if (!this.#isStopping) this.ended(told);
      };
      this.#worker.once('error', died);
      this.#worker.once('exit', () => died(new Error('nobody has asked for it')));
    });
    this.opened.catch(() => {}); // whoever waits is told
  }

  get health(): ReturnType<LevelMeta['health']> | undefined {
    const detail = this.#failure ?? (this.#watch.isBlocked ? BLOCKED : undefined);
    return detail === undefined ? undefined : { status: 'failed', detail };
  }

  useTls(tls: SecureContextOptions): void {
    this.#worker.postMessage({ kind: 'tls', tls } satisfies ToThread);
  }

  async stop(clock: Clock): Promise<void> {
    if (this.#isStopping) return this.#exited;
    this.#isStopping = true;
    const timer = clock.timer(STOP_MS, () => void this.#worker.terminate());
    this.#worker.postMessage({ kind: 'stop' } satisfies ToThread);
    await this.#exited;
    timer.cancel();
    this.#watch.close();
  }
}
