// Written by sdtd; it is overwritten by the next deploy.
import static java.nio.charset.StandardCharsets.US_ASCII;

import java.io.ByteArrayInputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyFactory;
import java.security.KeyStore;
import java.security.cert.Certificate;
import java.security.cert.CertificateFactory;
import java.security.spec.PKCS8EncodedKeySpec;
import java.util.ArrayList;
import java.util.Base64;
import java.util.List;
import java.util.Properties;
import java.util.regex.Pattern;
import org.apache.kafka.connect.cli.ConnectDistributed;

/** Starts a worker. With security it first converts the certificates, since the REST server can't read PEM files. */
public final class ConnectWorker {
    public static void main(String[] arguments) throws Exception {
        var settings = HostValues.readProperties("worker.properties");
        if (settings.containsKey("sdtd.key.file")) {
            writeKeyStore(settings);
        }
        ConnectDistributed.main(arguments);
    }

    /** Returns a store with the certificates of the cluster's authorities. */
    static KeyStore readAuthorities(Properties settings) throws Exception {
        var store = KeyStore.getInstance("PKCS12");
        store.load(null, null);
        for (var authority : readCertificates(settings.getProperty("sdtd.trust.file"))) {
            store.setCertificateEntry("authority-" + store.size(), authority);
        }
        return store;
    }

    private static void writeKeyStore(Properties settings) throws Exception {
        var keyFile = settings.getProperty("sdtd.key.file");
        var chain = readCertificates(keyFile);
        var encoded = new PKCS8EncodedKeySpec(readBlocks(keyFile, "PRIVATE KEY").get(0));
        var key = KeyFactory.getInstance(chain[0].getPublicKey().getAlgorithm()).generatePrivate(encoded);

        var password = settings.getProperty("listeners.https.ssl.keystore.password").toCharArray();
        var store = readAuthorities(settings);
        store.setKeyEntry("worker", key, password, chain);
        try (var output = Files.newOutputStream(Path.of(settings.getProperty("listeners.https.ssl.keystore.location")))) {
            store.store(output, password);
        }
    }

    private static Certificate[] readCertificates(String file) throws Exception {
        var certificates = new ArrayList<Certificate>();
        for (var block : readBlocks(file, "CERTIFICATE")) {
            certificates.add(CertificateFactory.getInstance("X.509").generateCertificate(new ByteArrayInputStream(block)));
        }
        return certificates.toArray(Certificate[]::new);
    }

    private static List<byte[]> readBlocks(String file, String label) throws Exception {
        var blocks = new ArrayList<byte[]>();
        var found = Pattern.compile("-----BEGIN " + label + "-----([^-]+)").matcher(Files.readString(Path.of(file), US_ASCII));
        while (found.find()) {
            blocks.add(Base64.getMimeDecoder().decode(found.group(1)));
        }
        return blocks;
    }
}
