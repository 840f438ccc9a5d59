import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { openSync, readFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { ROOT } from '../../support/root.ts';
import { IMAGE_ENV, instruction } from '../../support/server-image.ts';
import { expand, type Mount } from './pod-spec.ts';

const CACHE = process.env.ROBUST_CACHE ?? join(homedir(), '.cache/robustmq');
/** An image with this tag runs the last release. Every other image runs this checkout. */
export const RELEASED = { tag: 'released', folder: join(CACHE, 'releases/acb6e1c88') };

/** The arguments of the Dockerfile's `ln -s`, which puts robust-server on the PATH. */
const [LINK_TARGET, LINK_PATH] = instruction('RUN ln -s').split(' ');

export interface ContainerOptions {
  readonly spec;
  readonly env: Readonly<Record<string, string>>;
  readonly mounts: readonly Mount[];
  readonly networkNamespace: string;
  readonly logFile: string;
}

/**
 * A pod's container as a process, with the pod's user and volumes. In place of the image, its root file system has this
 * machine's /usr and the repository as /app. Its entry point and default environment come from the Dockerfile.
 */
export class Container {
  readonly exited: Promise<number | null>;
  readonly #child: ChildProcess;
  readonly #launcher: readonly string[];
  readonly #user: readonly [uid: number, gid: number];

  constructor({ spec, env, mounts, networkNamespace, logFile }: ContainerOptions) {
    const [{ command = JSON.parse(instruction('ENTRYPOINT')), args, image, securityContext }] = spec.containers;
    const app = image.endsWith(`:${RELEASED.tag}`) ? RELEASED.folder : ROOT;
    this.#user = [spec.securityContext.runAsUser, spec.securityContext.runAsGroup];
    this.#launcher = [
      ...['/usr/bin/env', '-i', '-C', instruction('WORKDIR'), 'PATH=/usr/local/bin:/usr/bin'],
      'HOME=/', // as container runtimes set it for a user who is not in /etc/passwd
      ...Object.entries({ ...IMAGE_ENV, ...env }).map(([name, value]) => `${name}=${value}`),
    ];
    const words = [...command, ...args].map((word) => expand(word, env));
    const script = `${rootScript(app, mounts, securityContext.readOnlyRootFilesystem)}\nexec "$@"`;
    const chroot = ['chroot', `--userspec=${this.#user.join(':')}`, '/run/root', ...this.#launcher, ...words];
    const log = openSync(logFile, 'a');
    // `ip netns exec` also creates a mount namespace
    this.#child = spawn('ip', ['netns', 'exec', networkNamespace, 'bash', '-ec', script, 'bash', ...chroot], {
      stdio: ['ignore', log, log],
    });
    this.exited = once(this.#child, 'exit').then(([code]) => code);
  }

  signal(name: NodeJS.Signals): void {
    this.#child.kill(name);
  }

  commandLine(): string {
    return readFileSync(`/proc/${this.#child.pid}/cmdline`, 'utf8');
  }

  /** As `kubectl exec`. @returns standard output */
  async exec(...words: string[]): Promise<string> {
    const [uid, gid] = this.#user;
    const enter = [`--target=${this.#child.pid}`, '--net', '--mount', '--root', `--setuid=${uid}`, `--setgid=${gid}`];
    return (await promisify(execFile)('nsenter', [...enter, ...this.#launcher, ...words])).stdout;
  }
}

function rootScript(app: string, mounts: readonly Mount[], isReadOnly: boolean): string {
  const bind = ({ source, target, readOnly }: Mount): string =>
    `mkdir -p '.${target}'; mount --bind -o ${readOnly ? 'ro' : 'rw'} '${source}' '.${target}'`;
  return [
    'mkdir -p /run/root; mount -t tmpfs -o mode=755 tmpfs /run/root; cd /run/root',
    'ln -s usr/bin usr/lib usr/lib64 .; mkdir etc proc dev; mount -t proc proc proc; mount --rbind /dev dev',
    "touch etc/hosts; mount --bind /etc/hosts etc/hosts; echo 'hosts: files' >etc/nsswitch.conf",
    bind({ source: '/usr', target: '/usr', readOnly: true }),
    bind({ source: app, target: '/app', readOnly: true }),
    'mount -t tmpfs -o mode=755 tmpfs usr/local/bin; ln -s /app/node_modules/node/bin/node usr/local/bin/',
    `ln -s '${LINK_TARGET}' '.${LINK_PATH}'`,
    ...mounts.map(bind),
    isReadOnly ? 'mount -o remount,bind,ro /run/root' : '',
  ].join('\n');
}
