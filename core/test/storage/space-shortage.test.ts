import { VirtualClock } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { SpaceShortage } from '../../src/shard/space-shortage.ts';

test.each(['store', 'disk'])(
  'a store with manifests and the durability of a disk is told from it, if the %s is full',
  (full) => {
    const instance = (name, engine) => [
      name,
      { name, engine, capabilities: { durability: 'fsync' }, health: { status: name === full ? 'full' : 'ok' } },
    ];
    const engines = new Map([instance('store', { shelf: {} }), instance('disk', {})]);
    const shortage = new SpaceShortage({ engines, clock: new VirtualClock() });
    shortage.update();
    expect([shortage.isStoreFull('store'), shortage.affects('disk')]).toEqual([full === 'store', full === 'disk']);
  },
);
