export interface EtcdAccess {
  /** `http://host:port` or `https://host:port` of the etcd members. */
  readonly endpoints: readonly string[];
  readonly user?: string | undefined;
  readonly password?: string | undefined;
  /** PEM files. */
  readonly tls?: { readonly authorities?: string; readonly certificate?: string; readonly key?: string } | undefined;
}
