/** What the `topic` commands say about the records that they destroy. */
import { RobustError } from '@robustmq/core/internal/cli';
import { AdminClient } from '../../../cli/admin-client.ts';
import type { Call } from '../../../cli/command.ts';
import { printWarnings } from '../../cost/cli/actual-cost.ts';
import type { EffectsJson } from '../effects.ts';

const FLAGS: Readonly<Record<string, string>> = { 'retention.ms': 'retention', messageTtlMs: 'message-ttl' };

/** Undefined if the node cannot say, such as one of an older release. The command itself then reports any error. */
export function askEffects(call: Call, topicPath: string, body: object): Promise<EffectsJson | undefined> {
  return new AdminClient(call).json<EffectsJson>('POST', `${topicPath}/effects`, body).catch((error: unknown) => {
    if (!(error instanceof RobustError)) throw error;
    return undefined;
  });
}

export function effectsText(effects: EffectsJson | undefined): string {
  return (effects?.lines ?? []).map((line) => `${line}\n`).join('');
}

/** A bare number is milliseconds, where most people mean days. */
export function warnOfMissingUnit(call: Call, effects?: EffectsJson): void {
  for (const [setting, flag] of Object.entries(FLAGS)) {
    const text = call.flags.get(flag) ?? '';
    if (!/^\s*\d+\s*$/.test(text)) continue;
    const change = call.flags.has('dry-run') ? undefined : effects?.changes.find((one) => one.setting === setting);
    const undo = change?.wasOwn ? `--${flag} ${change.was}` : `--reset ${setting}`;
    const advice = change ? `. To put the old value back: robust-server topic alter ${call.operands[0]} ${undo}` : '';
    printWarnings(call, [`--${flag} ${text} has no unit, so it means ${text} milliseconds${advice}`]);
  }
}
