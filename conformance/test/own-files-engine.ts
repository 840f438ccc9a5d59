/** The template engine on a file system of its own, with the one bug that its settings name. */
import { nodeFileSystem } from '@robustmq/core';
import template from '../../create-robust-engine/template/src/index.ts';

export default {
  ...template,
  configSchema: {
    ...template.configSchema,
    properties: { ...template.configSchema.properties, bug: { type: 'string' } },
  },
  open(ctx) {
    const fs = Object.create(nodeFileSystem);
    fs.open = async (...args) => {
      const file = await nodeFileSystem.open(...args);
      const write = file.write.bind(file);
      if (ctx.config.bug === 'never syncs') file.datasync = async () => {};
      if (ctx.config.bug === 'ignores failed writes') file.write = (...given) => write(...given).catch(() => {});
      return file;
    };
    return template.open({ ...ctx, fs });
  },
};
