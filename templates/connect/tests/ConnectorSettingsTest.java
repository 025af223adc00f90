import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.sql.SQLException;
import org.apache.kafka.common.config.ConfigException;
import org.apache.kafka.common.config.types.Password;
import org.apache.kafka.connect.sink.SinkRecord;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

/** The settings and conversions of both connectors. */
class ConnectorSettingsTest {
    @Test
    void aDurationNeedsItsUnit() {
        assertEquals(300_000, HttpSource.parseMs("interval", "5m"));
        assertEquals(5, HttpSource.parseMs("interval", "5ms"));
        assertThrows(ConfigException.class, () -> HttpSource.parseMs("interval", "5"));
        assertThrows(ConfigException.class, () -> HttpSource.parseMs("interval", "0s"));
    }

    @ParameterizedTest
    @ValueSource(strings = {"file:///etc/KEY", "https://example.org/a b?KEY", "example.org/KEY"})
    void anInvalidAddressIsRefusedWithoutShowingIt(String url) {
        var error = assertThrows(ConfigException.class, () -> HttpSource.parseUrl(new Password(url)));
        assertFalse(error.getMessage().contains("KEY"));
    }

    @ParameterizedTest
    @CsvSource({
        "table,        bikes.stations,                 true",
        "table,        a; drop table b,                false",
        "database,     postgresql://me:pw@a:5432/app,  true",
        "database,     mysql://a/app,                  false",
        "column.code,  integer from weather.0.code,    true",
        "column.code,  integer from weather[0].code,   false",
        "column.code,  varchar,                        false",
        "column.time,  text,                           false",
    })
    void theSinkChecksItsSettings(String key, String value, boolean isValid) {
        assertEquals(isValid, PostgresSink.findProblem(key, value) == null);
    }

    @Test
    void aDotInAFieldSeparatesNamesOrIsPartOfOne() {
        assertEquals("[[a.pm2.5], [a, pm2.5], [a, pm2, 5], [a.pm2, 5]]", ColumnSetting.listReadings("a.pm2.5").toString());
        assertEquals(2, ColumnSetting.listReadings("a.b.c.d.e.f.g").size());
    }

    @Test
    void aKeyThatPostgresqlCannotStoreAsTextBecomesHexadecimal() {
        assertEquals("é", readKey(0xc3, 0xa9));
        assertEquals("\\xff61", readKey(0xff, 'a'));
        assertEquals("\\x6100", readKey('a', 0));
    }

    private static String readKey(int first, int second) {
        return PostgresSink.Writer.readKey(new SinkRecord("topic", 0, null, new byte[] {(byte) first, (byte) second}, null, null, 0));
    }

    @Test
    void anErrorDoesNotQuoteTheMessage() {
        var error = new SQLException("invalid input syntax for type integer: \"private\"", "22P02");
        assertEquals("invalid input syntax for type integer", PostgresSink.Writer.describeError(error));
    }
}
