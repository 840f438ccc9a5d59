import type { Config } from '@robustmq/core/internal/config';
import type { Bootstrap } from '@robustmq/meta';
import { MemoryPlan } from '../memory/memory-plan.ts';
import { expectedConfig } from './expected-config.ts';

/** How a node divides its memory total. It counts the Meta and the journal that the node gets when it starts. */
export async function memoryPlanOf(config: Config, begin?: Bootstrap): Promise<MemoryPlan> {
  return new MemoryPlan(await expectedConfig(config, begin));
}
