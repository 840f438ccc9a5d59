import { isScramMechanism, ScramError, ScramExchange } from '@robustmq/broker-common/internal/access';
import type { Authenticator, Clock, Login, Principal, QuotaMeter, QuotaUse, Random } from '@robustmq/core';

/** The supported SASL mechanisms, in the order in which clients should prefer them. */
export const MECHANISMS = ['SCRAM-SHA-512', 'SCRAM-SHA-256', 'PLAIN', 'OAUTHBEARER'] as const;
export type Mechanism = (typeof MECHANISMS)[number];

/** The result of one SASL step. */
export type SaslStep =
  | { readonly is: 'going on' | 'done'; readonly answer: string }
  /** `answer` is set if the mechanism defines a failure message. */
  | { readonly is: 'refused'; readonly why: string; readonly answer?: string };

/** Kafka clients show this message to the user. */
const INVALID_CREDENTIALS = 'Authentication failed: wrong user or password';

/** The identity of a connection's client, which SASL authentication and re-authentication can set. */
export class Identity {
  /** Undefined until SASL succeeds on a connection that requires authentication. */
  principal: Principal | undefined;
  readonly #login: Login;
  readonly #authenticator: Authenticator;
  readonly #random: Random;
  #mechanism: Mechanism | undefined;
  #usesRawTokens = false;
  #meter: { readonly principal: Principal; readonly clientId: string; readonly meter: QuotaMeter } | undefined;
  #exchange: ScramExchange | undefined;
  /** The failure to report once the client has acknowledged an OAUTHBEARER error. */
  #pendingFailure: string | undefined;

  constructor(
    principal: Principal | undefined,
    options: { readonly login: Login; readonly authenticator: Authenticator; readonly random: Random },
  ) {
    this.principal = principal;
    this.#login = options.login;
    this.#authenticator = options.authenticator;
    this.#random = options.random;
  }

  get mechanisms(): readonly Mechanism[] {
    return MECHANISMS;
  }

  get canRepeatStep(): boolean {
    return this.#mechanism === 'PLAIN';
  }

  /** Whether the next frame is a raw SASL token instead of a request. */
  get expectsRawToken(): boolean {
    return this.#usesRawTokens && this.#mechanism !== undefined;
  }

  /** Returns the reason to close the connection on any request other than a login, or undefined if there is none. */
  refusal(clock: Clock): string | undefined {
    if (this.principal === undefined) {
      this.#recordMissingLogin();
      return 'without authentication';
    }
    // KIP-368: after a disconnect clients reconnect with a new token, but they give up on an authorization error
    const { until } = this.principal;
    return until !== undefined && until <= clock.wall() ? 'after its token has expired' : undefined;
  }

  /** Starts a new SASL exchange. @returns whether the mechanism is supported */
  chooseMechanism(name: string, usesRawTokens = false): boolean {
    this.#usesRawTokens = usesRawTokens;
    this.#exchange = undefined;
    this.#pendingFailure = undefined;
    this.#mechanism = this.mechanisms.find((known) => known === name);
    return this.#mechanism !== undefined;
  }

  /** Records a request from an unauthenticated client as a failed login. */
  #recordMissingLogin(): void {
    void this.#authenticator.login(this.#login);
  }

  /** Charges usage to the client's quota. @returns the throttle time in ms */
  charge(clientId: string, use: QuotaUse): number {
    const { principal } = this;
    if (principal === undefined) return 0;
    if (this.#meter?.principal !== principal || this.#meter.clientId !== clientId)
      this.#meter = {
        principal,
        clientId,
        meter: this.#authenticator.meter(principal, { clientId, protocol: 'kafka' }),
      };
    return this.#meter.meter.take(use);
  }

  /** Processes one SASL message. @returns undefined if no mechanism was chosen */
  async step(message: Buffer): Promise<SaslStep | undefined> {
    const mechanism = this.#mechanism;
    if (mechanism === undefined) return undefined;
    const step = await this.#step(mechanism, message);
    if (step.is !== 'going on') this.#mechanism = undefined;
    return step;
  }

  #step(mechanism: Mechanism, message: Buffer): Promise<SaslStep> {
    if (mechanism === 'PLAIN') return this.#plain(message);
    if (mechanism === 'OAUTHBEARER') return this.#oauthBearer(message);
    return this.#scram(mechanism, message.toString());
  }

  /** RFC 4616: the message holds the authorization identity, the user name and the password. */
  async #plain(message: Buffer): Promise<SaslStep> {
    const [actAs, user, password, ...rest] = message.toString().split('\0');
    if (user === undefined || password === undefined || rest.length > 0)
      return { is: 'refused', why: 'Authentication failed: malformed PLAIN message' };
    if (actAs !== '' && actAs !== user)
      return { is: 'refused', why: 'Authentication failed: the authorization identity must match the user name' };
    return this.#completeLogin(await this.#authenticator.login({ ...this.#login, user, password, canRetry: true }), '');
  }

  /** RFC 7628. The error is sent as JSON, and the client must acknowledge it before the exchange fails. */
  async #oauthBearer(message: Buffer): Promise<SaslStep> {
    if (this.#pendingFailure !== undefined) return { is: 'refused', why: this.#pendingFailure };
    const fields = message.toString().split('\x01');
    const token = fields.find((field) => /^auth=bearer /i.test(field))?.slice('auth=bearer '.length);
    if (token === undefined) return { is: 'refused', why: 'Authentication failed: malformed OAUTHBEARER message' };
    const principal = await this.#authenticator.login({ ...this.#login, token, canRetry: true });
    if (principal !== undefined) return this.#completeLogin(principal, '');
    this.#pendingFailure = 'Authentication failed: the token is not valid here';
    return { is: 'going on', answer: '{"status":"invalid_token"}' };
  }

  async #scram(mechanism: string, message: string): Promise<SaslStep> {
    if (!isScramMechanism(mechanism)) throw new Error(`${mechanism} is not supported`);
    try {
      if (this.#exchange === undefined) {
        this.#exchange = new ScramExchange({
          mechanism,
          nonce: this.#random.uuid(),
          keysOf: (user) => this.#authenticator.scramKeys(user, mechanism),
        });
        return { is: 'going on', answer: this.#exchange.first(message) };
      }
      const { user, isRight, answer } = this.#exchange.final(message);
      return this.#completeLogin(
        await this.#authenticator.proved({ ...this.#login, user, canRetry: true }, isRight),
        answer,
      );
    } catch (error) {
      if (!(error instanceof ScramError)) throw error;
      return { is: 'refused', why: `Authentication failed: ${error.message}` };
    }
  }

  #completeLogin(principal: Principal | undefined, answer: string): SaslStep {
    if (principal === undefined) return { is: 'refused', why: INVALID_CREDENTIALS, answer };
    this.principal = principal;
    return { is: 'done', answer };
  }
}
