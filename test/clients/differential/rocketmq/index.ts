/** Remoting and gRPC clients in the same groups, compared with Apache RocketMQ. */
import { startApacheRocketMq } from '../../../support/servers/apache-rocketmq.ts';
import type { Protocol } from '../protocol.ts';
import { generate, type Step } from './generate.ts';
import { play } from './play.ts';

export const protocol: Protocol<Step> = {
  name: 'rocketmq',
  sets: [],
  batchSize: 25,
  async startOriginal() {
    const { grpc, remoting, stop } = await startApacheRocketMq({
      // with these, a busy machine does not make the broker refuse requests
      settings: { flushDiskType: 'ASYNC_FLUSH', brokerFastFailureEnable: false, osPageCacheBusyTimeOutMills: 60_000 },
      flags: ['-Xmx1g', '-XX:+UseSerialGC', '-XX:TieredStopAtLevel=1'],
    });
    return { port: grpc, remotingPort: remoting, stop };
  },
  generate,
  play,
  withoutRedelivery: (transcript) => transcript,
};
