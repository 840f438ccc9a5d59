import type { SecureContextOptions, Server as TlsServer } from 'node:tls';
import { loadTlsFiles, needsCertificate, type TlsWatch } from '@robustmq/broker-common/internal/net';
import type { Listener } from '@robustmq/core';
import type { TlsValues } from '@robustmq/core/internal/settings';
import type { InternalStorage } from '@robustmq/core/internal/storage';
import Fastify, { type FastifyInstance } from 'fastify';
import { auditChanges } from './audit-changes.ts';
import { authenticateClients } from './authenticate.ts';
import { limitBodies } from './bodies.ts';
import { brokerRoutes, withBrokerPaths } from './broker-routes.ts';
import { BrowserGuard } from './browser-guard.ts';
import { checkRequests } from './check-requests.ts';
import { listenAt } from './connections.ts';
import type { AdminContext, AdminParts } from './context.ts';
import { notFound, notReady, sendError } from './errors.ts';
import { explainError } from './explain-error.ts';
import { healthRoutes } from './health-routes.ts';
import { collectPaths, openApi } from './openapi.ts';
import { keepLastParameters } from './query.ts';

/** Maximum request body size, in bytes. */
export const ADMIN_BODY_LIMIT: number = 4 * 1024 * 1024;

/**
 * TLS handshake timeout. Node's default is two minutes, during which a silent peer would count towards the connection
 * limit.
 */
const HANDSHAKE_TIMEOUT_MS = 10_000;

/**
 * The Admin API server. It is the first part of a node to listen and the last to close, so that health checks always
 * work.
 */
export class AdminServer {
  listener: Listener = { protocol: 'admin', host: '', port: 0, setting: 'admin.port' };
  readonly #app: FastifyInstance;
  readonly #tls: TlsValues | undefined;
  readonly #closing = new AbortController();
  readonly #unwatch: TlsWatch | undefined;
  #storage: InternalStorage | undefined;

  constructor(parts: AdminParts, addFeatures: (app: FastifyInstance, context: AdminContext) => void) {
    const context: AdminContext = {
      ...parts,
      signal: this.#closing.signal,
      storage: () => {
        if (this.#storage === undefined) throw notReady();
        return this.#storage;
      },
      topicExtensions: [],
    };
    const { tls, clock, logger, routes } = parts;
    this.#tls = tls;
    const files = tls && loadTlsFiles(tls, 'admin.tls');
    this.#app = Fastify({
      ...(tls && {
        https: { ...files?.context, ...needsCertificate(tls), handshakeTimeout: HANDSHAKE_TIMEOUT_MS },
      }),
      bodyLimit: ADMIN_BODY_LIMIT,
      forceCloseConnections: true,
      requestTimeout: 30_000,
      connectionTimeout: 0,
      keepAliveTimeout: 30_000,
      // bodies are checked by the settings validator, so Fastify need not load its own compilers
      schemaController: { compilersFactory: { buildValidator: noSchemas, buildSerializer: noSchemas } },
      routerOptions: { maxParamLength: 512 },
      frameworkErrors: (error, request, reply) => sendError(error, request, reply, parts.logger),
    });
    if (files) {
      const changed = (now: SecureContextOptions): void =>
        (this.#app.server as unknown as TlsServer).setSecureContext(now);
      this.#unwatch = files.watch({ clock, logger, changed });
    }
    this.#app.setErrorHandler((error, request, reply) =>
      sendError(explainError(error, request, parts.readiness), request, reply, parts.logger),
    );
    this.#app.setNotFoundHandler(notFound);
    authenticateClients(this.#app, parts.access, new BrowserGuard(parts.names));
    this.#app.addHook('onRequest', async (request) => keepLastParameters(request));
    checkRequests(this.#app);
    auditChanges(this.#app);
    limitBodies(this.#app, parts.memory, clock);
    const paths = collectPaths(this.#app);
    this.#app.addHook('onRoute', ({ method, url }) => {
      if (typeof method === 'string') routes.admin.push({ method, path: url.replaceAll(/:(\w+)/g, '{$1}') });
    });
    healthRoutes(this.#app, context);
    addFeatures(this.#app, context);
    brokerRoutes(this.#app, context);
    this.#app.get('/openapi.json', { config: { isPublic: true } }, async () =>
      openApi(parts.status().version, withBrokerPaths(paths, routes)),
    );
  }

  async listen(host: string, port: number): Promise<void> {
    const bound = await listenAt(this.#app, host, port);
    const knowsClients = this.#tls?.clientAuthorities !== undefined;
    const protocol = this.#tls === undefined ? 'admin' : 'admin-tls';
    this.listener = {
      protocol,
      host,
      port: bound,
      setting: 'admin.port',
      ...(knowsClients && { knowsClients }),
      ...(this.#unwatch && { certificateWarnings: this.#unwatch.certificateWarnings }),
    };
  }

  /** Starts serving topics and records. */
  serve(storage: InternalStorage): void {
    this.#storage = storage;
  }

  async close(): Promise<void> {
    this.#closing.abort();
    this.#unwatch?.();
    await this.#app.close();
  }
}

function noSchemas(): never {
  throw new Error('Admin API routes have no Fastify schemas: declare the body with documented()');
}
