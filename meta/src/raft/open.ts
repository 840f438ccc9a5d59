import type { SecureContextOptions } from 'node:tls';
import { MessageChannel, Worker } from 'node:worker_threads';
import { type Clock, RobustError, StorageError, systemClock, systemRandom } from '@robustmq/core';
import { unpackError } from '@robustmq/core/internal/runtime';
import type { LevelMeta } from '../level-meta.ts';
import type { MetaMember } from '../meta-member.ts';
import { advertisedAddress, joinWith, refuseOtherId, retryUntilReady, seedsOf, usesAddrs } from './begin.ts';
import { RaftClient } from './client.ts';
import { refuseFormerCluster } from './former-cluster.ts';
import { finishForming } from './forming.ts';
import { admit, admitted, removeMember } from './join.ts';
import { invalidRequestRefusal } from './join-check.ts';
import { formatRefusal } from './join-format.ts';
import { MemberDirectory, readToken } from './member-directory.ts';
import type { RaftMetaOptions } from './options.ts';
import { ThreadWatch } from './thread-watch.ts';
import type { ThreadMessage, ToThread, WorkerStart } from './worker.ts';

/** How long to wait for the thread to exit before terminating it. */
const STOP_TIMEOUT_MS = 5000;
const BLOCKED_DETAIL =
  'the thread of Meta has been blocked for seconds, most likely by a write: check the disk and its mount';

/** Implements `openRaftMeta`. */
export async function openMember(options: RaftMetaOptions): Promise<LevelMeta & { readonly member: MetaMember }> {
  const { dir, alone, host, port, tls, roles, clock = systemClock, random = systemRandom, logger } = options;
  const address = advertisedAddress(options);
  const directory = new MemberDirectory(dir, alone);
  if (await directory.isMember()) await refuseOtherCluster(directory, options);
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
    listed: options.addrs?.length,
    restoreCheck: options.restoreCheck,
    replaceAfterMs: options.replaceAfterMs,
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
    await retryUntilReady(options, () => client.get(''));
    // the founding member has no row yet, and no node may be admitted before it has one
    admitted(await admit(client, random, { id, disk, address, ...(roles && { roles }) }));
  } catch (error) {
    await close();
    throw error;
  } finally {
    options.signal?.removeEventListener('abort', interrupt);
  }
  client.logsRemoval = true;
  return {
    member: {
      nodeId: id,
      isFounder: Object.keys(seeds).length === 0,
      isRecovered: identity.isRecovered === true,
      passed: () => directory.saveIdentity({ id, disk, seeds }),
      useTls: (now) => thread.useTls(now),
      letIn: ({ maxNodes, removeReplaced } = {}) =>
        client.letIn(
          async (request) =>
            invalidRequestRefusal(request) ??
            (await formatRefusal(client, request)) ??
            admit(client, random, request, maxNodes, removeReplaced),
        ),
      ...(identity.isForming === true && { formed: () => finishForming(directory, client, options) }),
      refusedPeers: () => client.refusedPeers,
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

/** Rejects join flags for another cluster. The flags that this node joined with may stay on the command line. */
async function refuseOtherCluster(directory: MemberDirectory, options: RaftMetaOptions): Promise<void> {
  const { begin, logger } = options;
  const tokenFile = begin?.kind === 'join' ? begin.tokenFile : options.tokenFile;
  if (tokenFile === undefined) return;
  const asked = await readToken(tokenFile).catch(() => undefined); // the token file may have been removed
  if (asked === undefined || asked === (await directory.token())) return;
  if (begin?.kind !== 'join') {
    // a recovered member has a new token, and must start with its usual configuration
    logger.warn(
      { tokenFile },
      `the token file is ignored: this node's cluster has the token in ${directory.tokenFile}`,
    );
    return;
  }
  throw new RobustError('DATA_FOREIGN', 'this node is a member of another cluster: it has another token', {
    hint: 'Use an empty data directory to join this cluster, or omit --join to stay in the other one',
  });
}

async function begin(directory: MemberDirectory, address: string, options: RaftMetaOptions): Promise<void> {
  const { begin: how, nodeId, clock = systemClock, random = systemRandom, logger } = options;
  if ((await directory.client()) !== undefined)
    throw new RobustError('ROLES_INVALID', 'this node has joined without the role meta, and roles has it now', {
      hint: 'Take meta out of roles. To add a member of Meta, let a node join with an empty data directory',
    });
  if (usesAddrs(options)) return beginWithAddrs(directory, address, options);
  if (how === undefined)
    throw new RobustError('NOT_A_MEMBER', 'this node is not a member of a cluster yet', {
      hint: 'Set meta.addrs. Or start it once with --cluster init to found one, or with --join HOST:PORT --token-file FILE to join one',
    });
  if (how.kind === 'init') {
    const token = how.tokenFile === undefined ? `${random.uuid()}${random.uuid()}` : await readToken(how.tokenFile);
    if (!(await directory.hasOwnData()))
      await refuseFormerCluster({ ...options, seeds: seedsOf(options), clock, random }, token);
    await directory.createCluster({ id: nodeId ?? 1, disk: await directory.disk(random), seeds: {} }, token);
    logger.info({ tokenFile: directory.tokenFile }, 'this node has founded a cluster: others join with this token');
    return;
  }
  const { token, ...identity } = await joinWith(directory, { ...how, address }, options);
  await directory.join(identity, token);
}

async function beginWithAddrs(directory: MemberDirectory, address: string, options: RaftMetaOptions): Promise<void> {
  const { addrs = [], nodeId = 1, logger } = options;
  // loaded lazily: a member's main thread needs gRPC only to join
  const { discover } = await import('./discover.ts');
  const { token, disk, admission } = await discover(directory, address, options);
  if (admission === undefined) {
    await directory.createCluster({ id: nodeId, disk, seeds: {}, isForming: addrs.length > 1 }, token);
    logger.info({ addrs }, 'this node has founded a cluster');
    return;
  }
  await directory.join({ ...admission, disk }, token);
  logger.info({ id: admission.id }, 'this node has joined the cluster');
}

/** The member's thread. */
class MemberThread {
  /** Called if the thread exits unexpectedly. */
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
      // do not inherit the main thread's flags, such as those of a test runner or debugger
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
        const failure = new StorageError('META_UNAVAILABLE', this.#failure, { cause: error, hint: 'Restart the node' });
        reject(failure);
        if (!this.#isStopping) this.ended(failure);
      };
      this.#worker.once('error', died);
      this.#worker.once('exit', () => died(new Error('unexpected exit')));
    });
    this.opened.catch(() => {}); // callers that await it still get the error
  }

  get health(): ReturnType<LevelMeta['health']> | undefined {
    if (this.#failure !== undefined)
      return { status: 'failed', detail: this.#failure, ...(!this.#isStopping && { needsRestart: true }) };
    return this.#watch.isBlocked ? { status: 'failed', detail: BLOCKED_DETAIL } : undefined;
  }

  useTls(tls: SecureContextOptions): void {
    this.#worker.postMessage({ kind: 'tls', tls } satisfies ToThread);
  }

  async stop(clock: Clock): Promise<void> {
    if (this.#isStopping) return this.#exited;
    this.#isStopping = true;
    const timer = clock.timer(STOP_TIMEOUT_MS, () => void this.#worker.terminate());
    this.#worker.postMessage({ kind: 'stop' } satisfies ToThread);
    await this.#exited;
    timer.cancel();
    this.#watch.close();
  }
}
