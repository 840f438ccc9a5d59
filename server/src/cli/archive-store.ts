import {
  type ArchiveManifest,
  type ArchiveReader,
  openArchive,
  readManifest,
  StorageError,
  silentLogger,
  systemClock,
  systemRandom,
} from '@robustmq/core';
import type { Config, ConfiguredEngine } from '@robustmq/core/config';
import { type Call, CONFIG_FLAGS, type Command, type Flag, JSON_FLAG } from './command.ts';
import { configure } from './configure.ts';
import { keepAlive } from './keep-alive.ts';
import { usage } from './parse.ts';

/** Flags of the commands that read an archive's store directly, without a running node. */
export const STORE_FLAGS: Readonly<Record<string, Flag>> = {
  ...CONFIG_FLAGS,
  engine: { value: 'INSTANCE', help: 'The engine instance that holds the archive (default: the only candidate)' },
  cluster: { value: 'ID', help: 'The cluster that owns the archive, if the store holds several' },
  manifest: { value: 'N', help: 'Use an older manifest instead of the latest; data deleted since then cannot be read' },
  json: JSON_FLAG,
};

export interface Store {
  readonly config: Config;
  readonly instance: string;
  readonly reader: ArchiveReader;
  readonly manifest: ArchiveManifest;
}

/** Opens the archive selected by the flags for the duration of `run`. */
export async function withReader<T>(call: Call, run: (opened: Omit<Store, 'manifest'>) => Promise<T>): Promise<T> {
  const { flags, io } = call;
  const config = await configure(call);
  const engine = archiveIn(config, flags.get('engine'));
  const cluster = flags.get('cluster');
  return keepAlive(async () => {
    const reader = await openArchive(engine.definition, engine.name, {
      config: engine.config,
      clock: systemClock,
      random: systemRandom,
      logger: silentLogger,
      signal: io.signal,
      ...(cluster === undefined ? {} : { cluster }),
    });
    try {
      return await run({ config, instance: engine.name, reader });
    } finally {
      await reader.close();
    }
  });
}

/** Like {@link withReader}, and also reads the selected manifest, by default the latest. */
export async function withStore<T>(call: Call, command: Command, run: (store: Store) => Promise<T>): Promise<T> {
  const number = integerFlag(call, command, 'manifest');
  return withReader(call, async (opened) => run({ ...opened, manifest: await readManifest(opened.reader, number) }));
}

export function headline({ manifest, reader }: Store): string {
  const { number, writtenAt, instance } = manifest;
  return `Manifest ${number} of cluster ${reader.cluster} (its instance ${instance}), written at ${new Date(writtenAt).toISOString()}`;
}

/** @throws USAGE */
export function integerFlag({ flags }: Call, command: Command, name: string): number | undefined {
  const text = flags.get(name);
  if (text === undefined) return undefined;
  if (!/^[0-9]{1,15}$/.test(text)) throw usage(command, `--${name} can't be ${JSON.stringify(text)}`);
  return Number(text);
}

function archiveIn({ engines }: Config, name: string | undefined): ConfiguredEngine {
  const candidates = engines.filter(({ definition }) => definition.openArchive !== undefined);
  const [only] = candidates;
  if (name === undefined && only !== undefined && candidates.length === 1) return only;
  const found = engines.find((engine) => engine.name === name);
  if (found !== undefined) return found;
  const names = candidates.map((engine) => engine.name).join(', ');
  throw new StorageError(
    'ENGINE_UNKNOWN',
    name === undefined
      ? 'cannot determine which engine instance holds the archive'
      : `no engine instance is named ${name}`,
    {
      hint:
        names === ''
          ? 'No configured instance can be read without a node: specify the configuration with -c'
          : `Choose one with --engine: ${names}`,
    },
  );
}
