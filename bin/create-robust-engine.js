#!/usr/bin/env node
import { existsSync } from 'node:fs';

const path = 'create-robust-engine/bin/create-robust-engine.js';
const isClone = existsSync(new URL(`../${path}`, import.meta.url));
await import(isClone ? `../${path}` : `../built/${path}`);
