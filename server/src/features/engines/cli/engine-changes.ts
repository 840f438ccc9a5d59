import { RobustError } from '@robustmq/core/internal/cli';
import type { JsonObject } from '@robustmq/core/internal/config';
import { ADDED_ENGINES, DEFAULT_ENGINE } from '../../../admin/paths.ts';
import { AdminClient } from '../../../cli/admin-client.ts';
import { ADMIN_FLAG, type Call, type Command, EXIT, type Flag, JSON_FLAG, printResult } from '../../../cli/command.ts';
import { usage } from '../../../cli/parse.ts';

const SET_FLAG: Flag = {
  value: 'SETTING=VALUE',
  repeatable: true,
  help: 'A setting, such as bucket=archive; may be repeated',
};
/**
 * A removal gives up after this many attempts in a row that delete nothing. At 10 s each, they outlast the default wait
 * for the next manifest and the next round of maintenance.
 */
const MAX_STALLED_ATTEMPTS = 15;
const SET_EXAMPLE = 'For example: --set flushIntervalMs=1000';

const enginesAdd: Command = {
  name: 'engines add',
  summary: 'Add an engine instance to the running cluster',
  operands: 'NAME',
  flags: {
    ...ADMIN_FLAG,
    use: { value: 'ENGINE', help: 'The engine, such as s3' },
    template: { value: 'NAME', help: 'The entry of engineTemplates; needed if the engine has several' },
    set: SET_FLAG,
    json: JSON_FLAG,
  },
  notes: ["Credentials, endpoints and directories come from engineTemplates in each node's configuration."],
  async run(call) {
    const [name] = call.operands;
    const [use, template] = [call.flags.get('use'), call.flags.get('template')];
    if (use === undefined) throw usage(enginesAdd, '--use is missing', 'For example: --use s3');
    const body = { name, use, template, settings: await settingsOf(enginesAdd, call) };
    return printResult(call, await new AdminClient(call).json('POST', ADDED_ENGINES, body), () => `Added ${name}.\n`);
  },
};

const enginesAlter: Command = {
  name: 'engines alter',
  summary: 'Change settings of an added engine instance, from the next start of each node',
  operands: 'NAME',
  flags: { ...ADMIN_FLAG, set: SET_FLAG, json: JSON_FLAG },
  notes: ['The value null resets a setting. The bucket, container and prefix cannot be changed.'],
  async run(call) {
    if (call.flags.all('set').length === 0) throw usage(enginesAlter, '--set is missing', SET_EXAMPLE);
    const settings = await settingsOf(enginesAlter, call);
    const altered = await new AdminClient(call).json('PATCH', pathOf(call), { settings });
    return printResult(call, altered, () => `Altered ${call.operands[0]}. Each node applies this at its next start.\n`);
  },
};

const enginesRemove: Command = {
  name: 'engines remove',
  summary: 'Remove an added engine instance that no topic uses',
  operands: 'NAME',
  flags: { ...ADMIN_FLAG, 'keep-objects': { help: 'Leave deleted records in the store, for example if it is gone' } },
  notes: ['It first finishes deleting the records of former topics. After an interruption, run it again.'],
  async run(call) {
    await removeWithProgress(call);
    call.io.out(`Removed ${call.operands[0]}.\n`);
    return EXIT.ok;
  },
};

const enginesDefault: Command = {
  name: 'engines default',
  summary: 'Set the default engine instance of the running cluster',
  operands: '[NAME]',
  flags: { ...ADMIN_FLAG, reset: { help: 'Return to defaults.engine of the configuration' } },
  notes: ['Existing topics that follow the default move to the new instance.'],
  async run(call) {
    const [instance] = call.operands;
    if ((instance === undefined) !== call.flags.has('reset'))
      throw usage(enginesDefault, 'give either a name or --reset', 'For example: engines default local');
    await new AdminClient(call).json('PUT', DEFAULT_ENGINE, { instance });
    call.io.out(`The default engine instance is ${instance ?? 'that of the configuration'}.\n`);
    return EXIT.ok;
  },
};

const enginesExport: Command = {
  name: 'engines export',
  summary: 'Print the added engine instances as YAML, for commands that run without a cluster',
  flags: { ...ADMIN_FLAG, json: JSON_FLAG },
  notes: ['Each secret is printed as a reference to an environment variable.'],
  async run(call) {
    const config = await new AdminClient(call).json('GET', ADDED_ENGINES);
    const { stringify } = await import('yaml');
    return printResult(call, config, () => stringify(config));
  },
};

export const engineChangeCommands: readonly Command[] = [
  enginesAdd,
  enginesAlter,
  enginesRemove,
  enginesDefault,
  enginesExport,
];

function pathOf({ operands: [name = ''] }: Call): string {
  return `${ADDED_ENGINES}/${encodeURIComponent(name)}`;
}

async function settingsOf(command: Command, { flags }: Call): Promise<JsonObject> {
  if (flags.all('set').some((assignment) => !assignment.includes('=')))
    throw usage(command, '--set needs SETTING=VALUE', SET_EXAMPLE);
  // imported lazily, because these modules take long to load
  const { applySet, Draft } = await import('@robustmq/core/internal/config');
  const draft = new Draft();
  for (const assignment of flags.all('set')) applySet(draft, assignment);
  return draft.root;
}

async function removeWithProgress(call: Call): Promise<void> {
  const path = `${pathOf(call)}${call.flags.has('keep-objects') ? '?keepObjects' : ''}`;
  for (let stalled = 0, progress = ''; ;) {
    try {
      return await new AdminClient(call).json('DELETE', path);
    } catch (error) {
      if (!(error instanceof RobustError) || error.code !== 'ENGINE_NOT_EMPTY') throw error;
      stalled = error.message === progress ? stalled + 1 : 0;
      if (stalled === MAX_STALLED_ATTEMPTS) throw error;
      if (stalled === 0) call.io.out(`${error.message}.\n`);
      progress = error.message;
    }
  }
}
