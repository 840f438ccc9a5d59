import { resolve } from 'node:path';
import { RobustError } from '@robustmq/core/internal/cli';
import type { Config } from '@robustmq/core/internal/config';
import type { Bootstrap } from '@robustmq/meta';
import { CONFIG_FLAGS, type Command, EXIT, type Flags } from '../command.ts';
import { configure, unusedFileWarnings } from '../configure.ts';
import { usage } from '../parse.ts';

export const start: Command = {
  name: 'start',
  summary: 'Start a node',
  flags: {
    ...CONFIG_FLAGS,
    cluster: { value: 'init', help: 'Create a cluster from this node, keeping its data; other nodes then join it' },
    join: { value: 'HOST:PORT', help: "Join a cluster, given a member's meta.host and meta.port" },
    'token-file': {
      value: 'FILE',
      help: 'File with the cluster token, the same on all nodes; overrides meta.tokenFile',
    },
    'accept-data-loss': {
      help: 'Start even if changed topic rules give existing topics a less durable engine or delete their records',
    },
    json: { help: 'Print the start-up message as one line of JSON' },
  },
  notes: [
    'Without flags: MQTT on 1883, Kafka on 9092, admin on 9644, all on 127.0.0.1, data in ./data.',
    'SIGHUP reloads the configuration: new engine instances, rotated S3 keys, topic rules, defaults and the log level apply immediately, other settings need a restart.',
    'With meta.addrs and a token, the nodes of a cluster all start with this command, in any order.',
    'A node creates or joins a cluster only once. On later starts these flags are optional.',
    'The first SIGINT or SIGTERM drains and stops the node; a second one exits immediately.',
  ],
  async run(call) {
    const { flags, io } = call;
    const config = withTokenFile(await configure(call), flags, io.cwd);
    const begin = parseBootstrap(flags, config);
    // imported lazily, since only a node needs them
    const [
      { startNode },
      { createLogger },
      { guardProcess },
      { firstPasswordText, startUpJson, startUpText },
      { settleMemory },
      { configWarnings },
      { memoryPlanOf },
      { killIfFileOperationHangs, killProcess },
    ] = await Promise.all([
      import('../../node/node.ts'),
      import('../../node/logger.ts'),
      import('../../node/guard-process.ts'),
      import('../../node/start-up-message.ts'),
      import('../../node/settle-memory.ts'),
      import('../../node/config-issues.ts'),
      import('../../node/memory-plan-of.ts'),
      import('../../node/kill-process.ts'),
    ]);
    const logger = createLogger(config.log);
    const warningsOf = async (given: Config): Promise<string[]> => {
      const plan = await memoryPlanOf(given, begin);
      return [...unusedFileWarnings(given, io.cwd), ...configWarnings(given), ...plan.warnings()];
    };
    for (const warning of await warningsOf(config)) logger.warn({}, warning);
    const guard = guardProcess(logger);
    let isStarted = false;
    // the startup banner shows the password of a start
    const showPassword = (password: string): void => {
      if (isStarted) io.out(firstPasswordText(password, flags.has('json')));
    };
    const world = { logger, signal: io.signal, begin, showPassword, acceptDataLoss: flags.has('accept-data-loss') };
    const node = await startNode(config, world).catch((error: unknown) => {
      if (!isStopWhileWaiting(error, config)) throw error;
      logger.info({ code: error.code }, `stopped: ${error.message}`);
    });
    if (node === undefined) return EXIT.ok;
    guard.watch(node);
    io.out(flags.has('json') ? startUpJson(node) : startUpText(node, io.env.ROBUST_SERVER_COMMAND));
    const stopping = new AbortController();
    settleMemory(config, stopping.signal);
    isStarted = true;
    io.onHangup?.(() => {
      // each reload is answered, even if it fails like the previous one
      logger.flush();
      configure(call)
        .then(async (now) => {
          const warnings = await warningsOf(now);
          const needRestart = await node.reload(now);
          for (const warning of warnings) logger.warn({}, warning);
          const file = now.file ?? 'none';
          if (needRestart.length === 0) logger.info({ file }, 'reloaded the configuration');
          else logger.warn({ file, settings: needRestart }, 'these settings need a restart; applied the other changes');
        })
        .catch((err: unknown) => logger.error({ err }, 'refused the configuration; keeping the previous one'));
    });

    const removal = await Promise.race([
      stopRequested(io.signal),
      guard.failed,
      ...(node.removed ? [node.removed] : []),
    ]);
    if (removal)
      logger.error({ code: removal.code }, `${removal.message}: start this broker again to join as a new node`);
    stopping.abort();
    logger.info({}, 'stopping');
    try {
      await node.stop();
    } catch (err) {
      logger.error({ err }, 'the node did not stop: killing the process');
      await killProcess();
      return EXIT.internal;
    }
    logger.flush();
    logger.info({}, 'stopped');
    await killIfFileOperationHangs(logger);
    if (guard.hasFailed()) return EXIT.internal;
    return removal ? EXIT.failed : EXIT.ok;
  },
};

/** `--token-file` overrides `meta.tokenFile`. */
function withTokenFile(config: Config, flags: Flags, cwd: string): Config {
  const file = flags.get('token-file') ?? config.meta.tokenFile;
  return file === undefined ? config : { ...config, meta: { ...config.meta, tokenFile: resolve(cwd, file) } };
}

/** @throws USAGE */
function parseBootstrap(flags: Flags, { meta: { addrs = [], tokenFile } }: Config): Bootstrap | undefined {
  const [cluster, at] = [flags.get('cluster'), flags.get('join')];
  if (cluster !== undefined && cluster !== 'init')
    throw usage(start, `--cluster ${cluster} is not valid`, 'Use --cluster init');
  if (cluster !== undefined && at !== undefined)
    throw usage(start, 'a node can either create a cluster or join one', 'Omit --cluster or --join');
  if (cluster !== undefined) return { kind: 'init', tokenFile };
  if (at === undefined && addrs.length === 0 && flags.get('token-file') !== undefined)
    throw usage(start, '--token-file has no effect alone', 'Set meta.addrs, or add --cluster init or --join HOST:PORT');
  if (at === undefined) return undefined;
  if (tokenFile === undefined)
    throw usage(start, 'joining needs --token-file', 'Each member has the token in its data directory, in raft/TOKEN');
  return { kind: 'join', at, tokenFile };
}

/** A node with `meta.addrs` may wait for the other nodes indefinitely, so stopping it during startup is routine. */
function isStopWhileWaiting(error: unknown, { meta: { addrs = [] } }: Config): error is RobustError {
  return addrs.length > 0 && error instanceof RobustError && (error as RobustError).code === 'START_INTERRUPTED';
}

function stopRequested(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve();
    else signal.addEventListener('abort', () => resolve(), { once: true });
  });
}
