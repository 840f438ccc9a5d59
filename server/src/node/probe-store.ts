/**
 * Tests an instance's settings against its store. Opening the instance would not: an engine opens while its store is
 * unavailable, and records itself in Meta.
 */
import { type ArchiveContext, type BlobStore, isStorageError, RobustError, StorageError } from '@robustmq/core';
import type { ConfiguredEngine } from '@robustmq/core/internal/config';

export type ProbeContext = Omit<ArchiveContext, 'config'>;

type ProbeStore = Omit<BlobStore, 'list'>;

/** Replace the timeouts of an object store engine, so that a wrong setting is reported within seconds. */
const SHORT_TIMEOUTS = { patienceMs: 1000, requestTimeoutMs: 5000 };

/**
 * Writes, reads and deletes one object. Does nothing for an engine without `openProbe` or `openBlobs`. A missing bucket
 * is accepted if the instance is to create it.
 * @throws the store's error, with the instance's name
 */
export async function probeStore(engine: ConfiguredEngine, context: ProbeContext): Promise<void> {
  await withProbeObject(engine, context, (name, store) => checkProbeObject(store, name));
}

/** Checks that this node sees the object of another node's `withProbeObject`. @throws as `probeStore` */
export function findProbeObject(engine: ConfiguredEngine, context: ProbeContext, name: string): Promise<void> {
  return withStore(engine, context, (store) => checkProbeObject(store, name));
}

/**
 * Calls `run` while a new probe object exists. Its content is its name.
 * @returns false if `run` was not called, because the engine has no probe or has yet to create its bucket
 */
export async function withProbeObject(
  engine: ConfiguredEngine,
  context: ProbeContext,
  run: (name: string, store: ProbeStore) => Promise<void>,
): Promise<boolean> {
  const name = `probes/${context.random.uuid()}`;
  const createsBucket = engine.config.createBucket === true || engine.config.createContainer === true;
  let isWritten = false;
  await withStore(engine, context, async (store) => {
    try {
      await store.put(name, Buffer.from(name));
    } catch (error) {
      if (createsBucket && isMissingBucket(error)) return;
      throw error;
    }
    isWritten = true;
    try {
      await run(name, store);
    } finally {
      await store.delete(name);
    }
  });
  return isWritten;
}

/** Inspects the cause that the object store engines attach, because importing their package would slow the start. */
function isMissingBucket(error: unknown): boolean {
  const cause = isStorageError(error) ? error.cause : undefined;
  return cause instanceof Error && 'trouble' in cause && cause.trouble === 'no-bucket';
}

async function withStore(
  engine: ConfiguredEngine,
  context: ProbeContext,
  run: (store: ProbeStore) => Promise<void>,
): Promise<void> {
  const config = 'patienceMs' in engine.config ? { ...engine.config, ...SHORT_TIMEOUTS } : engine.config;
  const { definition } = engine;
  const store = await (definition.openProbe ?? definition.openBlobs)?.call(definition, { ...context, config });
  if (store === undefined) return;
  try {
    await run(store);
  } catch (error) {
    if (!isStorageError(error)) throw error;
    const { code, message } = error;
    // the store's own hint recommends a longer timeout, which a probe would ignore
    const hint = error.hint?.includes('requestTimeoutMs')
      ? 'The store is slow or down: check it and the endpoint'
      : error.hint;
    throw new RobustError(code, `engine instance ${engine.name}: ${message}`, {
      ...(hint !== undefined && { hint }),
      cause: error,
    });
  } finally {
    await store.close();
  }
}

async function checkProbeObject(store: ProbeStore, name: string): Promise<void> {
  const bytes = await store.get(name, name.length);
  if (bytes !== undefined && Buffer.from(bytes).toString() === name) return;
  throw new StorageError('STORE_MISCONFIGURED', `${store.where} did not return the object that was just written`, {
    hint: 'Check that the endpoint is an object store, and the same one on every node',
  });
}
