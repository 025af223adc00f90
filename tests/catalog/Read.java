import java.io.FileInputStream;
import java.io.InputStream;
import java.nio.charset.StandardCharsets;
import java.util.HexFormat;
import java.util.Map;
import java.util.Properties;
import java.util.TreeMap;
import javax.xml.parsers.DocumentBuilderFactory;
import org.w3c.dom.Element;

/** Prints the keys and values of properties files and Hadoop configurations, in hexadecimal. */
public class Read {
    public static void main(String[] files) throws Exception {
        for (String file : files) {
            for (Map.Entry<String, String> entry : read(file).entrySet()) {
                System.out.println(hex(entry.getKey()) + " " + hex(entry.getValue()));
            }
            System.out.println("end");
        }
    }

    static Map<String, String> read(String file) throws Exception {
        Map<String, String> values = new TreeMap<>();
        try (InputStream in = new FileInputStream(file)) {
            if (file.endsWith(".xml")) {
                var document = DocumentBuilderFactory.newInstance().newDocumentBuilder().parse(in);
                var properties = document.getElementsByTagName("property");
                for (int i = 0; i < properties.getLength(); i++) {
                    Element property = (Element) properties.item(i);
                    values.put(text(property, "name"), text(property, "value"));
                }
            } else {
                Properties properties = new Properties();
                properties.load(in);
                properties.stringPropertyNames().forEach(key -> values.put(key, properties.getProperty(key)));
            }
        }
        return values;
    }

    static String text(Element property, String tag) {
        return property.getElementsByTagName(tag).item(0).getTextContent();
    }

    static String hex(String text) {
        return HexFormat.of().formatHex(text.getBytes(StandardCharsets.UTF_8));
    }
}
