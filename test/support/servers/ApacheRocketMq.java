import io.grpc.netty.shaded.io.grpc.netty.NettyServerBuilder;
import java.net.InetSocketAddress;
import java.util.List;
import org.apache.commons.lang3.reflect.FieldUtils;
import org.apache.rocketmq.broker.BrokerStartup;
import org.apache.rocketmq.namesrv.NamesrvStartup;
import org.apache.rocketmq.proxy.ProxyStartup;
import org.apache.rocketmq.proxy.config.ConfigurationManager;
import org.apache.rocketmq.proxy.grpc.GrpcServerBuilder;
import org.apache.rocketmq.proxy.grpc.v2.GrpcMessagingApplication;
import org.apache.rocketmq.proxy.processor.DefaultMessagingProcessor;
import org.apache.rocketmq.store.ha.DefaultHAService;

/**
 * Name server, broker and proxy in one process, from the files that apache-rocketmq.ts writes. Apache's own start has no setting that keeps the ports of gRPC and of
 * replication on the loopback address.
 */
public final class ApacheRocketMq {
  public static void main(String[] words) throws Exception {
    NamesrvStartup.main0(new String[] {"-c", "namesrv.conf"});
    var broker = BrokerStartup.createBrokerController(new String[] {"-c", "broker.conf"});
    var unreplicated = new DefaultHAService() {
      @Override
      public void start() {}
    };
    FieldUtils.writeField(broker.getMessageStore(), "haService", unreplicated, true);
    broker.start();

    ConfigurationManager.initEnv();
    ConfigurationManager.intConfig();
    var processor = DefaultMessagingProcessor.createForLocalMode(broker);
    var service = GrpcMessagingApplication.create(processor);
    processor.start();
    service.start();
    int port = ConfigurationManager.getProxyConfig().getGrpcServerPort();
    var grpc = GrpcServerBuilder.newBuilder(ProxyStartup.createServerExecutor(), port).addService(service).configInterceptor();
    var netty = (NettyServerBuilder) FieldUtils.readField(grpc, "serverBuilder", true);
    ((List<?>) FieldUtils.readField(netty, "listenAddresses", true)).clear();
    netty.addListenAddress(new InetSocketAddress("127.0.0.1", port));
    grpc.build().start();
    System.out.println("all three run");
  }
}
