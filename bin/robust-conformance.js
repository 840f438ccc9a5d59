#!/usr/bin/env node
import { existsSync } from 'node:fs';

const path = 'conformance/bin/robust-conformance.js';
const isClone = existsSync(new URL(`../${path}`, import.meta.url));
await import(isClone ? `../${path}` : `../built/${path}`);
