import { Schemas } from '@robustmq/broker-common/internal/schemas';
import { NO_TABLE, tableSettingsOf } from '@robustmq/core/internal/settings';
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
import { keptTables, TableService, tablesOfTopic } from './table-lookup.ts';
import { tableLosses } from './table-loss.ts';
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
    store: (settings) => tableSettingsOf(settings)?.to,
    losses: (...change) => tableLosses(context, ...change),
    describe(topic) {
      const tables = tablesOfTopic(context, topic);
      return tables.length > 0 ? { tables } : undefined;
    },
    deleteQuery: {
      dropTable: 'true: also delete its tables and their files. By default a table catches up first, and is kept',
    },
    delete: (name, { query }, next) => deleteTopic(context, name, parseSwitch('dropTable', query.dropTable), next),
    remains: (name) => keptTables(context, name).map((table) => `the table ${table} (\`table drop\` deletes it)`),
    stored: (topic) => ({ tables: tableCosts(context.engines(), tablesOfTopic(context, topic)) }),
    forecast(policy, settings, load) {
      const memoryBytes = parts.memoryPlan.sectionBytes(TABLES);
      return withTable(policy, forecastTable(context.engines(), settings, { ...load, tables: 1, memoryBytes }));
    },
  };
}
