import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.options.WatchOption;
import io.etcd.jetcd.watch.WatchResponse;
import java.io.File;
import java.util.Arrays;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;

/** Writes and watches a key of an encrypted cluster: OverTls LOGIN AUTHORITY ADDRESS... */
class OverTls {
  public static void main(String[] arguments) throws Exception {
    var login = new File(arguments[0]);
    var urls = Arrays.stream(arguments).skip(2).map(it -> "https://" + it).toArray(String[]::new);
    var builder = Client.builder().endpoints(urls).authority("localhost");
    builder.sslContext(it -> it.trustManager(new File(arguments[1])).keyManager(login, login));
    try (var client = builder.build()) {
      var key = ByteSequence.from("java".getBytes());
      var put = client.getKVClient().put(key, ByteSequence.from("encrypted".getBytes()));
      var from = WatchOption.builder().withRevision(put.get(1, TimeUnit.MINUTES).getHeader().getRevision());
      var heard = new CompletableFuture<WatchResponse>();
      client.getWatchClient().watch(key, from.build(), heard::complete);
      System.out.println(heard.get(1, TimeUnit.MINUTES).getEvents().get(0).getKeyValue().getValue());
    }
    System.exit(0);
  }
}
