import { failOn } from '@robustmq/core/internal/config';
import { clientPorts, exposedPorts } from '@robustmq/core/internal/settings';
import type { NodeParts } from '../../node/node-parts.ts';
import type { ReloadStep } from '../../node/reload.ts';
import { generateAdmin, unusedAdminPassword, useAdminPassword } from './first-admin.ts';
import { setMonitorUser } from './monitor-user.ts';
import { NodeAccess } from './node-access.ts';

export function accessReloadStep(parts: NodeParts): ReloadStep {
  return async (now) => {
    // the ports stay as they were opened, whatever the new configuration says of them
    failOn(exposedPorts(parts.config.draft, now.access, [...clientPorts(parts.config), ...parts.plugInPorts]));
    const nodeAccess = parts.services.get(NodeAccess);
    if (now.access.adminPassword !== nodeAccess.values.adminPassword)
      failOn(await unusedAdminPassword(nodeAccess.access, now));
    const applySettings = await nodeAccess.prepare(now);
    return {
      settings: ['access'],
      apply: async () => {
        applySettings();
        // the settings are in force either way, and NO_ADMIN reports what is missing
        await useAdminPassword(nodeAccess.access, now)
          .then(async () => parts.generatedPassword(await generateAdmin(nodeAccess.access)))
          .catch((err: unknown) => parts.logger.error({ err }, 'the user admin could not be created; reload again'));
        await setMonitorUser(nodeAccess.access, now.access, parts.logger);
      },
    };
  };
}
