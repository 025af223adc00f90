// Written by sdtd; it is overwritten by the next deploy.
import java.io.IOException;
import java.util.*;
import java.util.concurrent.CompletableFuture;
import org.apache.spark.SparkConf;
import org.apache.spark.deploy.Command;
import org.apache.spark.deploy.DeployMessages;
import org.apache.spark.deploy.DriverDescription;
import org.apache.spark.internal.config.package$;
import org.apache.spark.resource.ResourceUtils;
import org.apache.spark.rpc.RpcAddress;
import org.apache.spark.rpc.RpcEnv;
import org.apache.spark.util.Utils;
import scala.Option;
import scala.collection.JavaConverters;
import scala.reflect.ClassTag$;

/**
 * Sends a master the messages that `spark-submit --deploy-mode cluster` sends. That command needs a JVM of its own, since
 * it passes on its environment and then exits; it also sleeps for five seconds. The messages are internal to Spark, so a
 * version that changes them fails to compile.
 */
@SuppressWarnings("deprecation") // Scala 2.12 lacks the successor of JavaConverters.
final class SparkMasterClient {
    private final CompletableFuture<RpcEnv> rpc;

    /** Starts Spark's RPC layer in the background, which takes seconds. */
    SparkMasterClient(Properties defaults) {
        rpc = CompletableFuture.supplyAsync(() -> {
            var config = toSparkConf(defaults).setIfMissing("spark.rpc.askTimeout", "30s");
            var security = new org.apache.spark.SecurityManager(config, Option.empty(), package$.MODULE$.AUTH_SECRET_FILE());
            return RpcEnv.create("sdtd-agent", "localhost", 0, config, security, true);
        });
    }

    /**
     * Submits a supervised driver to the master at `spark://HOST:PORT`.
     *
     * @throws Refusal if the master rejects the driver
     * @throws IOException if the master does not respond; it may have accepted the driver
     */
    void submitDriver(String masterUrl, String jarUrl, String mainClass, Properties settings, Map<String, String> variables) throws IOException {
        var config = toSparkConf(settings).set("spark.submit.deployMode", "cluster").set("spark.driver.supervise", "true");
        var options = new ArrayList<String>();
        for (var setting : config.getAll()) {
            options.add("-D" + setting._1() + "=" + setting._2());
        }
        options.addAll(JavaConverters.seqAsJavaList(Utils.splitCommandString(config.get("spark.driver.extraJavaOptions", ""))));
        var environment = new scala.collection.mutable.HashMap<String, String>();
        variables.forEach(environment::put);

        // The worker replaces these placeholders. Their braces are apart, since sdtd renders this file as a template.
        var arguments = List.of("{" + "{WORKER_URL}}", "{" + "{USER_JAR}}", mainClass);
        var command = new Command("org.apache.spark.deploy.worker.DriverWrapper", toScala(arguments), environment,
            splitPath(config.get("spark.driver.extraClassPath", "")), splitPath(config.get("spark.driver.extraLibraryPath", "")), toScala(options));
        var driver = new DriverDescription(jarUrl, (int) config.getSizeAsMb("spark.driver.memory"), config.getInt("spark.driver.cores", 1), true, command,
            ResourceUtils.parseResourceRequirements(config, "spark.driver"));
        var response = (DeployMessages.SubmitDriverResponse) sendRequest(masterUrl, new DeployMessages.RequestSubmitDriver(driver));
        if (!response.success()) {
            throw new Refusal(response.message());
        }
    }

    /** Asks the master to kill a driver, and does not wait for its end. A driver that has ended already is no error. */
    void killDriver(String masterUrl, String driverId) throws IOException {
        sendRequest(masterUrl, new DeployMessages.RequestKillDriver(driverId));
    }

    /** Returns why a worker could not launch a driver; an empty text if the master knows no cause. */
    String fetchLaunchFailure(String masterUrl, String driverId) throws IOException {
        var response = (DeployMessages.DriverStatusResponse) sendRequest(masterUrl, new DeployMessages.RequestDriverStatus(driverId));
        return response.exception().isDefined() ? "its worker could not start it: " + response.exception().get() : "";
    }

    private Object sendRequest(String masterUrl, Object request) throws IOException {
        var environment = rpc.join();
        try {
            return environment.setupEndpointRef(RpcAddress.fromSparkURL(masterUrl), "Master").askSync(request, ClassTag$.MODULE$.Object());
        } catch (Exception error) {
            throw new IOException(masterUrl + " does not answer: " + error, error);
        }
    }

    private static SparkConf toSparkConf(Properties settings) {
        var config = new SparkConf(false);
        settings.stringPropertyNames().stream().filter(key -> key.startsWith("spark.")).forEach(key -> config.set(key, settings.getProperty(key)));
        return config;
    }

    private static scala.collection.immutable.List<String> splitPath(String path) {
        return toScala(path.isEmpty() ? List.of() : List.of(path.split(":")));
    }

    private static scala.collection.immutable.List<String> toScala(List<String> items) {
        return JavaConverters.asScalaIterator(items.iterator()).toList();
    }
}
