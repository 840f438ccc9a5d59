import type { EngineHarness, ShardHarness } from '../check.ts';
import { checks } from '../promises.ts';
import { belongsOn, type Stage } from '../run-check.ts';
import { openServiceShardWorld, openServiceWorld } from '../service-world.ts';
import { openShardWorld } from '../shard-world.ts';
import { openWorld } from '../world.ts';
import { serviceControlFor } from './restart-service.ts';
import type { Subject } from './subject.ts';

export const STAGES: readonly Stage['kind'][] = ['engine', 'shard'];

/** One check to run on one stage: the engine alone, or a shard on top of it. */
export interface Task {
  readonly kind: Stage['kind'];
  readonly id: string;
}

/** Expands `only` into tasks, stage by stage. */
export function tasksOf(only: readonly string[]): Task[] {
  return STAGES.flatMap((kind) =>
    checks.filter((check) => belongsOn(check, kind) && only.includes(check.id)).map(({ id }) => ({ kind, id })),
  );
}

type StageSubject = Pick<Subject, 'definition' | 'config' | 'url' | 'service' | 'restartService'>;

export function stageOf(kind: Stage['kind'], subject: StageSubject): Stage {
  return kind === 'engine'
    ? { kind, open: engineHarnessOpener(subject), openWithoutEngine: engineHarnessOpener(subject, true) }
    : { kind, open: shardHarnessOpener(subject) };
}

export function engineHarnessOpener(subject: StageSubject, withoutEngine = false): () => Promise<EngineHarness> {
  const { definition, config, url, service } = subject;
  const more = {
    withoutEngine,
    ...(url === undefined ? {} : { module: url }),
    ...serviceControlFor(subject.restartService, service?.address),
  };
  return service === undefined
    ? () => openWorld(definition, { config, ...more })
    : () => openServiceWorld(definition, { service: service.address, settings: service.settings, ...more });
}

function shardHarnessOpener({ definition, config, url, service }: StageSubject): () => Promise<ShardHarness> {
  const module = url === undefined ? {} : { module: url };
  return service === undefined
    ? () => openShardWorld(definition, { config, ...module })
    : () => openServiceShardWorld(definition, { service: service.address, settings: service.settings, ...module });
}
