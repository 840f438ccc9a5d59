/**
 * Tests an instance's settings against its store. Opening the instance would not: an engine opens while its store is
 * unavailable, and records itself in Meta.
 */
import { type ArchiveContext, type BlobStore, RobustError, StorageError } from '@robustmq/core';
import type { ConfiguredEngine } from '@robustmq/core/config';

export type ProbeContext = Omit<ArchiveContext, 'config'>;

/** Replace the timeouts of an object store engine, so that a wrong setting is reported within seconds. */
const SHORT_TIMEOUTS = { patienceMs: 1000, requestTimeoutMs: 5000 };

/**
 * Writes, reads and deletes one object. Does nothing for an engine without `openBlobs`, or one that is to create its
 * bucket.
 * @throws the store's error, with the instance's name
 */
export async function probeStore(engine: ConfiguredEngine, context: ProbeContext): Promise<void> {
  if (engine.config.createBucket === true || engine.config.createContainer === true) return;
  await withProbeObject(engine, context, async (store, name) => {
    if (await hasProbeObject(store, name)) return;
    throw new StorageError('STORE_MISCONFIGURED', `${store.where} did not return the object that was just written`, {
      hint: 'Check that the endpoint is an object store',
    });
  });
}

/** Calls `run` while a new probe object exists. Its content is its name. */
async function withProbeObject(
  engine: ConfiguredEngine,
  context: ProbeContext,
  run: (store: BlobStore, name: string) => Promise<void>,
): Promise<void> {
  const name = `probes/${context.random.uuid()}`;
  const config = 'patienceMs' in engine.config ? { ...engine.config, ...SHORT_TIMEOUTS } : engine.config;
  const store = await engine.definition.openBlobs?.({ ...context, config });
  if (store === undefined) return;
  try {
    await store.put(name, Buffer.from(name));
    try {
      await run(store, name);
    } finally {
      await store.delete(name);
    }
  } catch (error) {
    throw prefixed(`engine instance ${engine.name}`, error);
  } finally {
    await store.close();
  }
}

async function hasProbeObject(store: BlobStore, name: string): Promise<boolean> {
  const bytes = await store.get(name, name.length);
  return bytes !== undefined && Buffer.from(bytes).toString() === name;
}

function prefixed(where: string, error: unknown): unknown {
  if (!(error instanceof RobustError)) return error;
  const { code, message, hint } = error as RobustError;
  return new RobustError(code, `${where}: ${message}`, { ...(hint !== undefined && { hint }), cause: error });
}
