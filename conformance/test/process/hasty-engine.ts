import type { EngineDefinition, SegmentWriter } from '@robustmq/core';
import localFile from '@robustmq/engine-local-file';

const correctEngine = localFile as unknown as EngineDefinition; // opened with a config that matches its schema

/** A deliberately broken engine that acknowledges an append first and writes it a moment later. */
const engine: EngineDefinition = {
  ...correctEngine,
  open: async (ctx) => {
    const inner = await correctEngine.open(ctx);
    const create = inner.create.bind(inner);
    inner.create = async (id, options) => withEarlyAcks(await create(id, options));
    return inner;
  },
};

function withEarlyAcks(writer: SegmentWriter): SegmentWriter {
  const append = writer.append.bind(writer);
  const seal = writer.seal.bind(writer);
  let written: Promise<unknown> = Promise.resolve();
  writer.append = async (batches, { base }) => {
    const copies = batches.map((batch) => Buffer.from(batch));
    written = written
      .then(() => new Promise((resolve) => setTimeout(resolve, 20)))
      .then(() => append(copies, { base }));
    return { next: base + copies.reduce((sum, batch) => sum + batch.readInt32BE(57), 0) };
  };
  writer.seal = async () => {
    await written;
    return await seal();
  };
  return writer;
}

export default engine;
