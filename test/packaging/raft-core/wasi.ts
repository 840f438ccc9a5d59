/** Runs a Go program compiled to WebAssembly, with access to the local file system: `wasi.ts FILE [flags]`. */
import { readFileSync } from 'node:fs';
import { WASI } from 'node:wasi';

const [file, ...flags] = process.argv.slice(2);
const wasi = new WASI({
  version: 'preview1',
  args: [file, ...flags],
  env: { PWD: process.cwd() },
  preopens: { '/': '/' },
});
const { Instance, Module } = globalThis.WebAssembly;
process.exit(wasi.start(new Instance(new Module(readFileSync(file)), wasi.getImportObject())) ?? 0);
