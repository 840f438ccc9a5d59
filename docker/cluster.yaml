# Of each node in compose.cluster.yaml. Where it is reached, and the keys, come from the environment.
engines:
  s3:
    use: s3
    endpoint: http://minio:9000
    bucket: robust
defaults: { shards: 3 }
meta: { addrs: [one:9646, two:9646, three:9646], tokenFile: /etc/token, host: 0.0.0.0, insecure: true }
cluster: { host: 0.0.0.0, port: 9645, insecure: true }
# Clients need no login, because compose.cluster.yaml publishes the ports on 127.0.0.1 only. Before you publish them wider, replace
# these two lines by `access: { anonymous: refused }`.
admin: { insecure: true }
brokers: { kafka: { insecure: true }, mqtt: { insecure: true } }
