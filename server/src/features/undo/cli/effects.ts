/** What the `topic` commands say about the records that they destroy. */
import { RobustError } from '@robustmq/core/internal/cli';
import { AdminClient } from '../../../cli/admin-client.ts';
import type { Call } from '../../../cli/command.ts';
import type { EffectsJson } from '../effects.ts';

/** Undefined if the node cannot say. The command itself then reports any error. */
export function askEffects(call: Call, topicPath: string, body: object): Promise<EffectsJson | undefined> {
  return new AdminClient(call).json<EffectsJson>('POST', `${topicPath}/effects`, body).catch((error: unknown) => {
    if (!(error instanceof RobustError)) throw error;
    return undefined;
  });
}

export function effectsText(effects: EffectsJson | undefined): string {
  return (effects?.lines ?? []).map((line) => `${line}\n`).join('');
}
