import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { homedir, tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import {
  type DaemonName,
  environment,
  freePorts,
  type HdfsHost,
  type HdfsPorts,
  type PairKind,
  startCluster,
  startPair,
} from './hdfs-cluster.ts';

export interface HdfsOptions {
  /** Hadoop settings, such as `{ 'dfs.blocksize': 1048576 }`. They override the test defaults. */
  readonly settings?: Readonly<Record<string, string | number | boolean>>;
  /**
   * Disables all tuning for tests: a close sleeps 400 ms, permissions are enforced, blocks are at least 1 MiB, and a
   * restart stays in safe mode for 30 s.
   */
  readonly hadoopDefaults?: boolean;
  /** The DataNode's capacity. An open block reserves `dfs.blocksize`, 128 MiB by default, until it is closed. */
  readonly capacityBytes?: number;
  /** For a cluster configured for TLS only: the CA certificate (PEM) to trust, and the headers that requests need. */
  readonly https?: {
    readonly ca: string;
    headers(url: string): Promise<Readonly<Record<string, string>>>;
  };
  /** Environment variables for the daemons. */
  readonly environment?: Readonly<Record<string, string>>;
}

export interface HdfsDaemon {
  readonly name: string;
  /** Sends SIGKILL and waits for the exit. The data is kept. */
  kill(): Promise<void>;
  /** SIGSTOP and SIGCONT. While paused, connections stay open but get no response. */
  pause(): Promise<void>;
  resume(): Promise<void>;
  /** Starts it again with the same ports and data. Resolves when all running daemons are ready. */
  start(): Promise<void>;
}

export interface NameNode extends HdfsDaemon {
  /** The WebHDFS address, such as `http://127.0.0.1:9870`. */
  readonly httpAddress: string;
  /** @returns undefined during startup */
  haState(): Promise<'active' | 'standby' | undefined>;
  /** Enters or leaves safe mode. Takes a second or two, because it starts a JVM. */
  safeMode(what: 'enter' | 'leave'): Promise<void>;
}

export interface PairedNameNode extends NameNode {
  /**
   * Makes this NameNode active or standby, in a pair with manual failover. Becoming active does not involve the other
   * NameNode, which the journal fences. Takes a second or two.
   */
  transition(to: 'active' | 'standby'): Promise<void>;
}

export interface DataNode extends HdfsDaemon {
  readonly httpAddress: string;
  /** `capacityBytes: 0` makes it full. The default is the capacity that the cluster was started with. */
  start(options?: { readonly capacityBytes?: number }): Promise<void>;
}

/** A real HDFS dedicated to one test. */
export interface HdfsServer {
  readonly name: string;
  readonly nameNode: NameNode;
  readonly nameNodes: readonly NameNode[];
  readonly dataNode: DataNode;
  /** These four methods apply to all daemons at once. */
  kill(): Promise<void>;
  pause(): Promise<void>;
  resume(): Promise<void>;
  start(): Promise<void>;
  /**
   * Runs a Hadoop class, such as a command, with arguments to completion. Takes a second or two, because it starts a
   * JVM.
   */
  run(...words: string[]): Promise<void>;
  /** Stops all daemons and deletes the data. */
  stop(): Promise<void>;
}

export interface HdfsPair extends HdfsServer {
  readonly nameNode: PairedNameNode;
  readonly nameNodes: readonly [PairedNameNode, PairedNameNode];
  readonly journalNode: HdfsDaemon;
  /** Present only with automatic failover. */
  readonly zooKeeper: HdfsDaemon | undefined;
  readonly failoverControllers: readonly HdfsDaemon[];
  /** The first running NameNode that reports itself active. */
  active(): Promise<PairedNameNode | undefined>;
}

export interface HdfsPairOptions extends HdfsOptions {
  /** Fails over automatically, about a second after the active NameNode is killed. */
  readonly automatic?: boolean;
}

/** Starts a NameNode and a DataNode. */
export async function startHdfs(options: HdfsOptions = {}, given?: HdfsPorts): Promise<HdfsServer> {
  const ports = given ?? (await freePorts());
  return startCluster(await nativeHost(ports, 'no', options), ports, options);
}

/**
 * Starts two NameNodes with a journal, and one DataNode. With manual failover the first NameNode is active. Resolves
 * when the standby can take over.
 */
export async function startHdfsPair(options: HdfsPairOptions = {}): Promise<HdfsPair> {
  const kind = options.automatic === true ? 'automatic' : 'manual';
  const ports = await freePorts();
  return startPair(await nativeHost(ports, kind, options), ports, options, kind);
}

const RECIPE = join(import.meta.dirname, '../../../docker/hdfs');
const SCRIPT = join(RECIPE, 'hdfs.sh');
const RUN_MS = 60_000;
const LOG_LINES = 30;

async function nativeHost(ports: HdfsPorts, kind: PairKind, options: HdfsOptions): Promise<HdfsHost> {
  const version =
    /<hadoop.version>(.*)<\/hadoop.version>/.exec(readFileSync(join(RECIPE, 'pom.xml'), 'utf8'))?.[1] ?? '';
  const home = join(process.env.ROBUST_CACHE ?? join(homedir(), '.cache/robustmq'), 'hdfs', version);
  if (!existsSync(join(home, 'hdfs.jsa')))
    throw new Error(`HDFS was not found in ${home}. Install it once: tools/install/hdfs.sh`);
  const dir = await mkdtemp(join(tmpdir(), 'robust-hdfs-'));
  const env = { ...process.env, ...environment(ports, kind, options), HDFS_HOME: home, HDFS_DIR: dir };
  const host = new NativeHost(dir, env);
  await host.prepare();
  return host;
}

class NativeHost implements HdfsHost {
  readonly name = 'HDFS';
  readonly #dir: string;
  readonly #env: NodeJS.ProcessEnv;
  readonly #children = new Map<DaemonName, ChildProcess>();
  readonly #atExit: () => void;

  constructor(dir: string, env: NodeJS.ProcessEnv) {
    this.#dir = dir;
    this.#env = env;
    this.#atExit = () => {
      for (const child of this.#children.values()) child.kill('SIGKILL');
      rmSync(dir, { recursive: true, force: true, maxRetries: 3 });
    };
    process.on('exit', this.#atExit);
  }

  async prepare(): Promise<void> {
    await promisify(execFile)(SCRIPT, ['prepare'], { env: this.#env });
  }

  async spawn(daemon: DaemonName, env: Readonly<Record<string, string>>): Promise<void> {
    const child = spawn(SCRIPT, ['daemon', daemon], {
      env: { ...this.#env, ...env, HDFS_ENDS_WITH_PARENT: 'yes' },
      stdio: 'ignore',
    });
    this.#children.set(daemon, child);
    await once(child, 'spawn');
  }

  async signal(daemon: DaemonName, signal: 'SIGKILL' | 'SIGSTOP' | 'SIGCONT'): Promise<void> {
    const child = this.#children.get(daemon);
    if (child === undefined || (await this.hasEnded(daemon))) return;
    child.kill(signal);
    if (signal === 'SIGKILL') await once(child, 'exit');
  }

  async hasEnded(daemon: DaemonName): Promise<boolean> {
    const child = this.#children.get(daemon);
    return child === undefined || child.exitCode !== null || child.signalCode !== null;
  }

  async run(...words: string[]): Promise<void> {
    await promisify(execFile)(SCRIPT, ['run', ...words], { env: this.#env, timeout: RUN_MS });
  }

  async log(daemon: DaemonName): Promise<string> {
    const said = await readFile(join(this.#dir, 'logs', `${daemon}.log`), 'utf8').catch(() => '');
    return said.trimEnd().split('\n').slice(-LOG_LINES).join('\n');
  }

  async remove(): Promise<void> {
    for (const daemon of this.#children.keys()) await this.signal(daemon, 'SIGKILL');
    process.off('exit', this.#atExit);
    await rm(this.#dir, { recursive: true, force: true });
  }
}
