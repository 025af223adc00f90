import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class RestGuardTest {
    @ParameterizedTest
    @CsvSource({
        "GET /health,                        true,  true",
        "POST /connectors/a/tasks,           true,  true",
        "PUT /connectors/a/fence,            true,  true",
        "GET /,                              false, true",
        "GET /sdtd/connectors,               false, true",
        "GET /connectors/a/tasks,            false, false",
        "GET /connectors/a/config,           false, false",
        "POST /connectors,                   false, false",
        "POST /connectors/a/restart;/tasks,  false, false",
        "POST /connectors/a;x/tasks,         false, false",
        "GET /health/../connectors,          false, false",
    })
    void onlyProbesAndSignedRequestsNeedNoPassword(String request, boolean isOpenToAll, boolean isOpenToOwnHost) {
        assertEquals(isOpenToAll, RestGuard.isAllowed(request, null, false, "secret"));
        assertEquals(isOpenToOwnHost, RestGuard.isAllowed(request, null, true, "secret"));
        assertEquals(isOpenToAll, RestGuard.isAllowed(request, RestGuard.formatAuthorization("wrong"), false, "secret"));
        assertTrue(RestGuard.isAllowed(request, "Basic YWRtaW46c2VjcmV0", false, "secret"));
    }

    @Test
    void theOwnHostIsLoopbackOrTheLocalAddress() throws Exception {
        assertTrue(RestGuard.isSameHost("127.0.0.1", "192.0.2.1"));
        assertTrue(RestGuard.isSameHost("192.0.2.1", "192.0.2.1"));
        assertFalse(RestGuard.isSameHost("192.0.2.2", "192.0.2.1"));
    }

    @Test
    void aTraceBecomesItsMessagesWithoutSecrets() {
        var trace = "org.apache.kafka.connect.errors.ConnectException: no login\n\tat a.B.c(B.java:1)\n"
            + "Caused by: java.sql.SQLException: password hunter2222 is wrong\n\tat a.B.d(B.java:2)";
        assertEquals("no login: password **** is wrong", RestGuard.summarizeTrace(trace, new SecretMask("hunter2222")));
    }
}
