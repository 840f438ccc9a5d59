import { expect } from 'vitest';
import { codeBlocksOf, inlineCodeOf } from '../../support/manual-section.ts';
import type { Project } from './project.ts';

/** A command that is not installed must fail, and not be looked up in the registry. */
const OFFLINE = { npm_config_offline: 'true' };
const blocksOf = (heading: string, page = '../README.md') => codeBlocksOf(page, heading).map(({ text }) => text);
const inline = (start: string) => inlineCodeOf('../README.md', start);

/** Chooses engines, prices an archive, and writes and checks an engine, with the text of the README and the guide. */
export async function followReadme(project: Project): Promise<void> {
  const [rules] = blocksOf('Choose an engine for each topic');
  const move = `robust-server pub metrics 21.5\n${blocksOf('Move a topic', 'guide/3-choose-engines.md')[0]}`;
  const [forecast] = blocksOf('Forecast the cost', 'guide/4-archive.md');
  const [engine] = blocksOf('Write an engine');
  project.write('robust.yaml', rules + inline('engines:'));
  project.write('my-engine.mjs', engine);
  const output = await useEngine(project, move + forecast);
  for (const line of [/SEALED +local/, /cold .*\d\.\d\d/]) expect(output).toMatch(line);
  const check = inline('npx --no-install robust-conformance');
  expect(await project.run(check, OFFLINE)).toMatch(/All MUST.* passed|No MUST.* failed/);
}

/** Generates an engine as the guide says, checks it, packs it and installs it next to the server. */
export async function followEngineGuide(project: Project, checks: string): Promise<void> {
  const [generate, ...rest] = blocksOf('Quick start', 'reference/plug-ins/writing-an-engine.md')[0].trim().split('\n');
  await project.run(generate, OFFLINE);
  expect(await project.run(`${rest.join(' && ')} -- ${checks}`)).toMatch(/All MUST.* passed|No MUST.* failed/);
  await project.run(`${rest[0]} && npm run check && npm run build && npm pack --ignore-scripts --pack-destination ..`);
  await project.run('npm install ./robust-engine-my-engine-*.tgz', OFFLINE);
  project.write('robust.yaml', 'engines: { mine: { use: my-engine } }');
  await useEngine(project, '');
}

async function useEngine(project: Project, commands: string): Promise<string> {
  const SCRIPT = commands.replaceAll(/^robust-server/gm, 'npx robust-server');
  return await project.run('node own-engine.mjs', { ...OFFLINE, SCRIPT });
}
