import { resolve } from 'node:path';
import { RobustError } from '@robustmq/core';
import { openFile } from '@robustmq/core/internal/cli';
import { configLines, configValues } from '@robustmq/core/internal/config';
import { composeSchema } from '@robustmq/core/internal/settings';
import { stringify } from 'yaml';
import { CONFIG_FLAGS, type Command, EXIT, JSON_FLAG } from '../command.ts';
import { configure } from '../configure.ts';
import { table } from '../table.ts';
import { check } from './check.ts';

export const configCheck: Command = { ...check, name: 'config check', summary: 'The same as `check`' };

export const configPrint: Command = {
  name: 'config print',
  summary: 'Print the effective configuration: defaults, file, environment and flags combined',
  flags: { ...CONFIG_FLAGS, origin: { help: 'Show where each value came from' }, json: JSON_FLAG },
  async run(call) {
    const config = await configure(call);
    const lines = configLines(config);
    if (call.flags.has('json'))
      call.io.out(`${JSON.stringify(call.flags.has('origin') ? lines : configValues(config))}\n`);
    else if (call.flags.has('origin'))
      call.io.out(
        table(
          ['SETTING', 'VALUE', 'FROM'],
          lines.map(({ path, value, origin }) => [path, JSON.stringify(value), origin]),
        ),
      );
    else call.io.out(stringify(configValues(config)));
    return EXIT.ok;
  },
};

export const configSchema: Command = {
  name: 'config schema',
  summary: 'Print the JSON Schema (draft-07) of the configuration, for editors, with the plug-ins in use',
  flags: { ...CONFIG_FLAGS },
  async run(call) {
    // the schema helps to write an engine's settings, so it must not require them
    const config = await configure(call, { allowsUnfinishedEngines: true });
    const schema = composeSchema({
      engines: new Map(config.engines.map(({ use, definition }) => [use, definition.configSchema])),
      brokers: new Map(config.brokers.map(({ name, definition }) => [name, definition.configSchema])),
    });
    call.io.out(`${JSON.stringify(schema, null, 2)}\n`);
    return EXIT.ok;
  },
};

const EXAMPLE = `# yaml-language-server: $schema=./robust.schema.json
# (robust-server config schema > robust.schema.json gives your editor completion)
data: ./data
topics: # the first rule that matches a topic's name wins
  - { match: "fast.*", engine: memory }
  - { match: "orders.*", engine: local, shards: 4, retention: { ms: 30d } }
defaults: { engine: local }
brokers:
  mqtt: { port: 1883 }
  kafka: { port: 9092 }
admin: { port: 9644 }
`;

export const configInit: Command = {
  name: 'config init',
  summary: 'Write a starter configuration file',
  operands: '[FILE]',
  flags: { stdout: { help: 'Print it instead of writing a file' } },
  notes: ['FILE defaults to robust.yaml. An existing file is never overwritten.'],
  async run({ operands, flags, io }) {
    if (flags.has('stdout')) {
      io.out(EXAMPLE);
      return EXIT.ok;
    }
    const name = operands[0] ?? 'robust.yaml';
    try {
      await using handle = await openFile(resolve(io.cwd, name), 'wx');
      await handle.writeFile(EXAMPLE);
    } catch (error) {
      const exists = (error as NodeJS.ErrnoException).code === 'EEXIST';
      const reason = exists ? 'it already exists' : String(error);
      throw new RobustError('FILE_NOT_WRITTEN', `${name} was not written: ${reason}`, {
        hint: exists ? 'Choose another file name, or print it with --stdout' : 'Choose another file name',
        cause: error,
      });
    }
    io.out(`Wrote ${name}. Start with: robust-server start -c ${name}\n`);
    return EXIT.ok;
  },
};
