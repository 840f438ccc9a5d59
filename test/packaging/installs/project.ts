import { execFile, execFileSync } from 'node:child_process';
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { ROOT } from '../../support/root.ts';

const TOOLS = join(ROOT, '.cache/package-managers/node_modules');
const REGISTRY = execFileSync('npm', ['config', 'get', 'registry'], { encoding: 'utf8' }).trim();
const COMMAND_TIMEOUT_MS = 15 * 60_000;

/** A user's folder, on a machine with one version of Node and of a package manager. */
export class Project {
  readonly folder: string;
  readonly #env: NodeJS.ProcessEnv;

  /** @param manager a name from tools/install/package-managers.sh, such as `npm-12` */
  constructor(home: string, manager: string, node: 20 | 22 | 26) {
    this.folder = join(home, 'project');
    const commands = join(home, 'commands');
    for (const folder of [this.folder, commands]) mkdirSync(folder);
    symlinkSync(node === 26 ? process.execPath : join(TOOLS, `node-${node}/bin/node`), join(commands, 'node'));
    const { bin } = JSON.parse(readFileSync(join(TOOLS, manager, 'package.json'), 'utf8'));
    for (const [name, file] of Object.entries<string>(bin))
      writeFileSync(join(commands, name), `#!/bin/sh\nexec node '${join(TOOLS, manager, file)}' "$@"\n`, {
        mode: 0o755,
      });
    const inherited = Object.entries(process.env).filter(
      ([name]) => !/^(npm_|AWS_|AZURE_|NODE_PATH$|NODE_ENV$|VITEST|CI$)/.test(name),
    );
    const path = process.env.PATH?.split(delimiter).filter((folder) => !folder.includes('node_modules')) ?? [];
    this.#env = {
      ...Object.fromEntries(inherited),
      PATH: [commands, ...path].join(delimiter),
      AWS_EC2_METADATA_DISABLED: 'true',
      npm_config_registry: REGISTRY,
      npm_config_prefer_offline: 'true',
      npm_config_audit: 'false',
      npm_config_update_notifier: 'false',
      pnpm_config_store_dir: join(home, 'store'),
      // Yarn would reuse an earlier tarball of the same version
      YARN_CACHE_FOLDER: join(home, 'yarn'),
      YARN_GLOBAL_FOLDER: join(home, 'yarn'),
      YARN_ENABLE_TELEMETRY: '0',
      [manager === 'yarn-1' ? 'YARN_REGISTRY' : 'YARN_NPM_REGISTRY_SERVER']: REGISTRY,
    };
  }

  /** Adds an empty manifest and the programs of `user/`. */
  withPrograms(): this {
    cpSync(join(import.meta.dirname, 'user'), this.folder, { recursive: true });
    this.write('package.json', '{ "private": true, "type": "module" }');
    return this;
  }

  write(file: string, text: string): void {
    writeFileSync(join(this.folder, file), text);
  }

  /** Runs a shell command and returns its output. Rejects if it fails. */
  run(command: string, env: NodeJS.ProcessEnv = {}): Promise<string> {
    const options = { cwd: this.folder, env: { ...this.#env, ...env }, timeout: COMMAND_TIMEOUT_MS };
    return new Promise((resolve, reject) => {
      execFile('sh', ['-c', command], options, (error, stdout) =>
        error ? reject(new Error(`${error.message}\n${stdout}`)) : resolve(stdout),
      );
    });
  }
}
