// Written by sdtd; it is overwritten by the next deploy.
import java.io.IOException;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.ws.rs.container.ContainerRequestContext;
import jakarta.ws.rs.container.ContainerRequestFilter;
import jakarta.ws.rs.container.PreMatching;
import jakarta.ws.rs.core.Context;
import jakarta.ws.rs.core.Response;

/** Connects RestGuard to Kafka 4, whose REST server has the API of Jakarta EE. */
@PreMatching
public final class JakartaRestGuard extends RestGuard implements ContainerRequestFilter {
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
