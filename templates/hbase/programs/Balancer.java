// Written by sdtd; it is overwritten by the next deploy.

import java.util.EnumSet;
import java.util.List;
import java.util.stream.Collectors;
import org.apache.hadoop.hbase.ClusterMetrics.Option;
import org.apache.hadoop.hbase.HBaseConfiguration;
import org.apache.hadoop.hbase.ServerName;
import org.apache.hadoop.hbase.client.Admin;
import org.apache.hadoop.hbase.client.ConnectionFactory;

/**
 * Controls the assignment of regions, for the hooks that drain and fill a region server.
 *
 * <pre>
 * Balancer [on|off]          switches the balancer, if a state is given, and prints its previous state
 * Balancer leaves HOST:PORT  decommissions a server, so that it is assigned no more regions
 * Balancer stays HOST:PORT   recommissions a server
 * Balancer takes HOST:PORT   waits until the master can assign regions to a server that has just started
 * </pre>
 */
public class Balancer {
    public static void main(String[] arguments) throws Exception {
        try (var connection = ConnectionFactory.createConnection(HBaseConfiguration.create());
                var admin = connection.getAdmin()) {
            if (arguments.length == 2 && arguments[0].equals("takes")) {
                waitForFirstReport(admin, arguments[1]);
                return;
            }
            if (arguments.length == 2) {
                setDecommissioned(admin, arguments[0].equals("leaves"), arguments[1]);
                return;
            }
            boolean wasEnabled = arguments.length == 0 ? admin.isBalancerEnabled() : admin.balancerSwitch(arguments[0].equals("on"), true);
            System.out.println(wasEnabled ? "on" : "off");
        }
    }

    /**
     * The master assigns no regions to a server before that server's first report, some seconds after it has registered.
     * A region that is moved there earlier goes to any server, possibly the one that it came from. The wait includes the
     * server's start, which takes minutes on a busy board.
     */
    static void waitForFirstReport(Admin admin, String address) throws Exception {
        long deadline = System.currentTimeMillis() + 280_000;
        while (admin.getClusterMetrics(EnumSet.of(Option.LIVE_SERVERS)).getLiveServerMetrics().entrySet().stream()
                .noneMatch(entry -> entry.getKey().getAddress().toString().equals(address) && entry.getValue().getLastReportTimestamp() > 0)) {
            if (System.currentTimeMillis() > deadline) {
                throw new Exception(address + " has not reported to the master");
            }
            Thread.sleep(200);
        }
        System.out.println("it takes");
    }

    static void setDecommissioned(Admin admin, boolean leaves, String address) throws Exception {
        List<ServerName> servers = admin.getRegionServers().stream()
                .filter(server -> server.getAddress().toString().equals(address)).collect(Collectors.toList());
        if (leaves) {
            admin.decommissionRegionServers(servers, false);
        } else {
            for (ServerName server : servers) {
                admin.recommissionRegionServer(server, List.of());
            }
        }
        System.out.println(servers.isEmpty() ? "it does not serve" : leaves ? "it leaves" : "it stays");
    }
}
