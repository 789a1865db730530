package idem;

import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Map;

/** An HTTP response, as the first client and every retry get it. */
public record Response(int status, Map<String, List<String>> headers, byte[] body) {
    /** Makes a response of text, in UTF-8. */
    public Response(int status, String contentType, String body) {
        this(status, Map.of("Content-Type", List.of(contentType)), body.getBytes(StandardCharsets.UTF_8));
    }
}
