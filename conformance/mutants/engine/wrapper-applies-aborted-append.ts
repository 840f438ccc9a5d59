import { MEMORY_ENGINE, type Mutant, writerOverrides } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'applies an append that was aborted before it was called (a wrapper)',
  incident:
    'vscode-languageserver-node #1282: a request was sent although its token had been cancelled before the call',
  stage: 'engine',
  caughtBy: 'SHARD-123',
  // one of the rejected appends in SHARD-012 is an aborted append
  alsoFails: ['SHARD-012'],
  definition: MEMORY_ENGINE,
  wrapper: (engine) =>
    writerOverrides(engine, (writer) => ({ append: (batches, { base }) => writer.append(batches, { base }) })),
};

export default mutant.definition;
