import { Schemas } from '@robustmq/broker-common';
import type { TopicSettings } from '@robustmq/core';
import { NO_TABLE } from '@robustmq/core/internal';
import { formatUnit } from '@robustmq/core/internal/cli';
import { allow } from '../../admin/allow.ts';
import type { AdminContext } from '../../admin/context.ts';
import { parseSwitch } from '../../admin/query.ts';
import { TABLES } from '../../memory/pool-settings.ts';
import type { NodeFeature, NodeParts } from '../../node/node-parts.ts';
import type { TopicExtension } from '../topics/topic-extension.ts';
import { icebergRoutes } from './iceberg-routes.ts';
import { checkListAccess } from './list-access.ts';
import { addTableMetrics } from './metrics.ts';
import { holdTopicChanges, startTables, type TablesStart } from './start-tables.ts';
import { forecastTable, tableCosts, withTable } from './table-cost.ts';
import { TableService, tablesOfTopic } from './table-lookup.ts';
import { tableRoutes } from './table-routes.ts';
import { deleteTopic } from './topic-deletion.ts';

export const feature: NodeFeature = (app, context, parts) => {
  const service = parts.services.add(new TableService());
  tableRoutes(app, context);
  icebergRoutes(app, context);
  addTableMetrics(context.metrics, () => service.tables?.progress() ?? []);
  context.topicExtensions.push(topicExtension(context, parts));
  let releaseTopicChanges = (_: TablesStart): void => {};
  parts.featureSteps.push({
    prepare({ common, storage }) {
      releaseTopicChanges = holdTopicChanges(common, storage);
    },
    async start(node) {
      const schemas = parts.services.get(Schemas);
      releaseTopicChanges(await parts.steps.run('tables', () => startTables(parts, { ...node, schemas })));
    },
  });
};

/** A table that is no longer written keeps all its rows. */
function keptMs({ table }: TopicSettings): number {
  const { to, retention = -1 } = table ?? {};
  return to === NO_TABLE || retention < 0 ? Number.POSITIVE_INFINITY : retention;
}

function topicExtension(context: AdminContext, parts: NodeParts): TopicExtension {
  return {
    async check(request, name, { table }) {
      // a table exports the topic's records to everyone who can read its store
      if (table && table.to !== NO_TABLE) allow(request, 'read', name);
      const to = table?.to;
      if (typeof to !== 'string' || to === context.storage().topic(name)?.settings.table?.to) return;
      const files = parts.engines?.instances.get(to)?.engine.tableFiles?.('');
      if (files !== undefined) await checkListAccess(files, to, context.clock);
    },
    loss(topic, after) {
      const [before, next] = [keptMs(topic.settings), keptMs(after)];
      if (next >= before || tablesOfTopic(context, topic).length === 0) return undefined;
      const [was, now] = [formatUnit('ms', topic.settings.table?.retention ?? -1), formatUnit('ms', next)];
      return {
        change: { setting: 'table.retention', was, now, wasOwn: topic.origins['table.retention'] === 'topic' },
        line: `This deletes any rows of the table whose day ended over ${now} ago. No snapshot has the table.`,
      };
    },
    describe(topic) {
      const tables = tablesOfTopic(context, topic);
      return tables.length > 0 ? { tables } : undefined;
    },
    deleteQuery: {
      dropTable: 'true: also delete its tables and their files. By default a table catches up first, and is kept',
    },
    delete: (name, { query }, next) => deleteTopic(context, name, parseSwitch('dropTable', query.dropTable), next),
    stored: (topic) => ({ tables: tableCosts(context.engines(), tablesOfTopic(context, topic)) }),
    forecast(policy, settings, load) {
      const memoryBytes = parts.memoryPlan.sectionBytes(TABLES);
      return withTable(policy, forecastTable(context.engines(), settings, { ...load, tables: 1, memoryBytes }));
    },
  };
}
