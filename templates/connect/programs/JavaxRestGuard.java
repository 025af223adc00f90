// Written by sdtd; it is overwritten by the next deploy.
import java.io.IOException;
import javax.servlet.http.HttpServletRequest;
import javax.ws.rs.container.ContainerRequestContext;
import javax.ws.rs.container.ContainerRequestFilter;
import javax.ws.rs.container.PreMatching;
import javax.ws.rs.core.Context;
import javax.ws.rs.core.Response;

/** Connects RestGuard to Kafka 3, whose REST server has the API of Java EE. */
@PreMatching
public final class JavaxRestGuard extends RestGuard implements ContainerRequestFilter {
    @Context
    private HttpServletRequest connection;

    @Override
    public void filter(ContainerRequestContext request) throws IOException {
        var reply = intercept(request.getMethod() + " /" + request.getUriInfo().getPath(false), request.getHeaderString("Authorization"),
            isSameHost(connection.getRemoteAddr(), connection.getLocalAddr()));
        if (reply != null) {
            var response = Response.status(reply.status).entity(reply.body);
            reply.headers.forEach(response::header);
            request.abortWith(response.build());
        }
    }
}
