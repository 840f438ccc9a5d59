/** A folder with plug-ins, in which nodes of a release with additional built-ins can start. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Meta } from '@robustmq/core';
import { type Config, loadConfig } from '@robustmq/core/internal/config';
import { type RunningNode, startNode } from '@robustmq/server';
import { onTestFinished } from 'vitest';
import { FIRST_PARTY_BROKERS, FIRST_PARTY_ENGINES } from '../../src/node/plugins.ts';
import { recordingLogger } from '../support/node-fixture.ts';

const BASE = ['admin.port=0', 'brokers.mqtt.enabled=false', 'brokers.kafka.enabled=false', 'cluster.port=0'];

export class Site {
  readonly folder: string = mkdtempSync(join(tmpdir(), 'robust-plugins-'));
  readonly engines: Map<string, () => Promise<unknown>> = new Map(FIRST_PARTY_ENGINES);
  readonly brokers: Map<string, () => Promise<unknown>> = new Map(FIRST_PARTY_BROKERS);
  /** The log of the latest start, with the hints of errors. */
  log: string[] = [];
  /** Replaces the nodes' own Meta. */
  meta: Meta | undefined;
  readonly #nodes: RunningNode[] = [];

  constructor() {
    onTestFinished(async () => {
      for (const node of this.#nodes) await node.stop();
      rmSync(this.folder, { recursive: true });
      Reflect.deleteProperty(globalThis, this.folder);
    });
  }

  /** Installs a package whose default export is `definition`. */
  install(name: string, definition: object, manifest: object = {}): void {
    const exported = Object.assign(Reflect.get(globalThis, this.folder) ?? {}, { [name]: definition });
    Reflect.set(globalThis, this.folder, exported);
    const value = `globalThis[${JSON.stringify(this.folder)}]['${name}']`;
    this.write(name, `export default ${value};`, manifest);
  }

  write(name: string, source: string, manifest: object = {}): void {
    const dir = join(this.folder, 'node_modules', name);
    mkdirSync(dir, { recursive: true });
    writeFileSync(join(dir, 'package.json'), JSON.stringify({ name, type: 'module', main: 'main.js', ...manifest }));
    writeFileSync(join(dir, 'main.js'), source);
  }

  config(...sets: string[]): Promise<Config> {
    const { folder: cwd, engines, brokers } = this;
    return loadConfig({ env: {}, cwd, sets: [...BASE, ...sets], engines, brokers });
  }

  async start(...sets: string[]): Promise<RunningNode> {
    const { meta } = this;
    const logger = recordingLogger();
    logger.error = ({ err }, message) => void logger.lines.push(`${message}: ${err?.hint}`);
    this.log = logger.lines;
    const node = await startNode(await this.config(...sets), { logger, ...(meta && { wrapMeta: () => meta }) });
    this.#nodes.push(node);
    return node;
  }

  /** Starts and stops a node. @returns where the engine or broker named `mine` came from */
  async sourceAfterStart(...sets: string[]): Promise<string | undefined> {
    const node = await this.start(...sets);
    await node.stop();
    return [...node.config.engines, ...node.config.brokers].find(({ name }) => name === 'mine')?.source;
  }
}

export function brokerOf(name: string, open: (ctx) => Promise<object> = async () => ({})): object {
  return {
    name,
    apiVersion: 0.1,
    version: '1.0.0',
    configSchema: { type: 'object', additionalProperties: false, properties: {} },
    open: async (ctx) => ({ listeners: () => [], drain: async () => {}, close: async () => {}, ...(await open(ctx)) }),
  };
}
