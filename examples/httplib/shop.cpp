// A shop on cpp-httplib, which takes one charge for each key.
//
//   cmake -B build && cmake --build build
//   build/shop STORE PORT
//
//   POST /charges   with "Authorization: Bearer alice-token" and an Idempotency-Key
//   POST /upload    needs no key, and has no limit
#include <atomic>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <thread>

#include "guard.hpp"

using httplib::Request;
using httplib::Response;

// Stands for your login. Returns the user's id, or nullptr.
static const char *
find_user(const Request &request)
{
	const std::string token = request.get_header_value("Authorization");
	if (token == "Bearer alice-token")
		return "alice";
	return token == "Bearer bob-token" ? "bob" : nullptr;
}

static void
charge(const Request &request, Response &response)
{
	static std::atomic_int charges;
	const std::string number = std::to_string(++charges), bytes = std::to_string(request.body.size());

	std::fprintf(stderr, "charged %s\n", find_user(request));
	response.status = 201;
	response.set_content("{\"charge\":" + number + ",\"bytes\":" + bytes + "}", "application/json");
}

// A handler with a ContentReader gets its body piece by piece, so it cannot be guarded.
static void
upload(const Request &request, Response &response, const httplib::ContentReader &read)
{
	size_t bytes = 0;
	const auto count = [&](const char *, size_t len) {
		bytes += len;
		return true;
	};
	const auto accept_part = [](const auto &) { return true; };

	if (request.is_multipart_form_data() ? read(accept_part, count) : read(count))
		response.set_content("{\"bytes\":" + std::to_string(bytes) + "}", "application/json");
}

[[noreturn]] static void
fail(const char *why)
{
	std::fprintf(stderr, "cannot start: %s\n", why);
	std::exit(1);
}

// Serves until SIGINT or SIGTERM, and then lets the running handlers finish.
static void
run(httplib::Server &server, int port)
{
	sigset_t signals;
	sigemptyset(&signals);
	sigaddset(&signals, SIGINT);
	sigaddset(&signals, SIGTERM);
	pthread_sigmask(SIG_BLOCK, &signals, nullptr);
	// Without it, the closed connections of an earlier server can block the port for a minute.
	server.set_socket_options([](int socket) {
		const int on = 1;
		if (setsockopt(socket, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) != 0)
			fail("the socket refuses SO_REUSEADDR");
	});
	if (!server.bind_to_port("127.0.0.1", port))
		fail("cpp-httplib cannot listen on that port");

	std::thread listener([&] {
		if (!server.listen_after_bind())
			fail("cpp-httplib cannot accept connections");
	});
	while (!server.is_running()) // until then, stop() would do nothing
		std::this_thread::yield();
	std::fprintf(stderr, "listening on 127.0.0.1:%d\n", port);
	int received;
	sigwait(&signals, &received);
	server.stop();
	listener.join();
}

int
main(int argc, char **argv)
{
	struct idem *idem;
	idem_web *web;
	char why[1024];

	if (argc != 3)
		fail("give a store and a port, as in: shop lmdb:/var/lib/shop/keys 8080");
	if (idem_open(argv[1], nullptr, &idem, why, sizeof why) != IDEM_OK)
		fail(why);
	if (idem_web_new(idem, NULL, &web, why, sizeof why) != IDEM_OK)
		fail(why);
	for (const char *route : {"POST,PATCH /*", "PUT,DELETE /* required=off"})
		if (idem_web_route(web, route, why, sizeof why) != IDEM_OK)
			fail(why);

	httplib::Server server;
	server.Post("/charges", [web](const Request &request, Response &response) {
		// A replay does not reach the handler, so the login comes first.
		if (const char *user = find_user(request))
			guard(web, user, request, response, charge);
		else
			response.status = 401;
	});
	server.Post("/upload", upload);
	run(server, std::atoi(argv[2]));

	idem_web_free(web);
	idem_close(idem);
}
