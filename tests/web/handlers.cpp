// Kinds of handlers that the shop of examples/httplib lacks, for tests/installed/test_library_httplib.py.
// Prints its port, and serves until it is killed.
#include <iostream>

#include "guard.hpp"

using httplib::Request;
using httplib::Response;

static idem_web *web;

static void
set_only_body(const Request &, Response &response)
{
	response.body = "{}";
}

static void
stream(const Request &, Response &response)
{
	response.set_content_provider(
		2, "text/plain", [](size_t, size_t, httplib::DataSink &sink) { return sink.write("ok", 2); });
}

static httplib::Server::Handler
guarded(const httplib::Server::Handler &handler)
{
	return [handler](const Request &request, Response &response) {
		guard(web, "alice", request, response, handler);
	};
}

int
main()
{
	struct idem *idem;
	char why[1024];

	if (idem_open("memory:?size=4m", nullptr, &idem, why, sizeof why) != IDEM_OK ||
	    idem_web_new(idem, NULL, &web, why, sizeof why) != IDEM_OK ||
	    idem_web_route(web, "POST /*", why, sizeof why) != IDEM_OK) {
		std::cerr << why << std::endl;
		return 1;
	}
	httplib::Server server;
	server.set_default_headers({{"Content-Type", "application/json"}});
	server.Post("/plain", guarded(set_only_body));
	server.Post("/stream", guarded(stream));
	server.Post("/unread",
	            [](const Request &request, Response &response, const httplib::ContentReader &read) {
			    const auto accept = [](const auto &...) { return true; };

			    if (request.is_multipart_form_data() ? read(accept, accept) : read(accept))
				    guarded(set_only_body)(request, response);
		    });
#ifdef SENDS_FILES
	server.Post("/file", guarded([](const Request &, Response &response) {
			    response.set_file_content(__FILE__);
		    }));
#endif
	std::cout << server.bind_to_any_port("127.0.0.1") << std::endl;
	return !server.listen_after_bind();
}
