import idem.Idem;
import idem.Response;
import jakarta.servlet.ServletException;
import jakarta.servlet.http.HttpServlet;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import java.sql.SQLException;
import java.util.Map;
import org.apache.catalina.Context;
import org.apache.catalina.filters.CorsFilter;
import org.apache.catalina.startup.Tomcat;
import org.apache.tomcat.util.descriptor.web.FilterDef;
import org.apache.tomcat.util.descriptor.web.FilterMap;
import org.postgresql.PGConnection;
import org.postgresql.ds.PGSimpleDataSource;

/** A servlet in Tomcat under compression, CORS and a login by session. test_middleware.py describes the routes. */
public final class Middleware extends HttpServlet {
    private static final PGSimpleDataSource source = new PGSimpleDataSource();

    public static void main(String[] arguments) throws Exception {
        Map<String, String> env = System.getenv();
        source.setUrl("jdbc:postgresql://" + env.get("PGHOST") + ":" + env.get("PGPORT") + "/postgres?user=" + env.get("PGUSER"));
        Tomcat tomcat = new Tomcat();
        tomcat.setPort(Integer.parseInt(env.get("PORT")));
        Map.of("address", "127.0.0.1", "compression", "force").forEach(tomcat.getConnector()::setProperty);
        Context context = tomcat.addContext("", null);
        Tomcat.addServlet(context, "shop", new Middleware()).addMapping("/");

        FilterDef cors = new FilterDef();
        cors.setFilterName("cors");
        cors.setFilter(new CorsFilter());
        cors.addInitParameter("cors.allowed.origins", "https://shop.example");
        cors.addInitParameter("cors.support.credentials", "true");
        context.addFilterDef(cors);
        FilterMap everywhere = new FilterMap();
        everywhere.setFilterName("cors");
        everywhere.addURLPattern("/*");
        context.addFilterMap(everywhere);

        tomcat.start();
        tomcat.getServer().await();
    }

    @Override
    protected void doPost(HttpServletRequest request, HttpServletResponse out) throws IOException, ServletException {
        if (request.getRequestURI().equals("/login")) {
            request.getSession();
        } else if (request.getSession(false) == null) {
            out.sendError(401);
        } else {
            request.changeSessionId();
            Response response = charge(request);
            out.setStatus(response.status());
            response.headers().forEach((name, values) -> values.forEach(value -> out.addHeader(name, value)));
            out.getOutputStream().write(response.body());
        }
    }

    private static Response charge(HttpServletRequest request) throws ServletException {
        try {
            return new Idem().exactlyOnce(source, request::getHeader, connection -> {
                ((PGConnection) connection).getBackendPID(); // Without a pool, this cast works.
                connection.createStatement().execute("INSERT INTO charges (amount) VALUES (10)");
                return new Response(201, "application/json", "{\"padding\":\"" + "x".repeat(2000) + "\"}");
            });
        } catch (SQLException error) {
            throw new ServletException(error);
        }
    }
}
