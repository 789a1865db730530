/* Fills a store with keys whose requests are done: fill_store URI COUNT makes key-0, key-1 and so on, of no
 * scope.  A memory store is named by its file, /proc/PID/fd/N. */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>

#include <idem/idem.h>
#include <idem/open.h>

#define UNDER_WAY 16384
#define DAY_MS 86400000

struct fill {
	struct idem_store *store;
	unsigned long next, count;
	unsigned busy;
	bool finished, failed;
	struct idem_bytes record;
};

struct write {
	struct idem_io io;
	struct fill *fill;
};

static void
name(struct idem_io *io, unsigned long number)
{
	static const struct idem_key_rules rules = IDEM_KEY_RULES_DEFAULT;
	struct idem_key key;
	char text[32];
	int len = snprintf(text, sizeof text, "key-%lu", number);

	if (idem_key_parse(&rules, (struct idem_bytes){text, (size_t)len}, &key) != IDEM_KEY_OK ||
	    idem_id_make((struct idem_bytes){"", 0}, &key, &io->id) != IDEM_OK ||
	    idem_random(NULL, io->write.tag.b, sizeof io->write.tag.b) != IDEM_OK)
		exit(2);
}

static void ended(struct idem_io *io);

static void
go_on(struct write *write)
{
	struct fill *fill = write->fill;

	while (fill->next < fill->count && !fill->failed) {
		write->io = (struct idem_io){.done = ended,
		                             .write = {.state = IDEM_STORED,
		                                       .attempt = 1,
		                                       .retain_ms = DAY_MS,
		                                       .payload = fill->record}};
		name(&write->io, fill->next++);
		if (fill->store->ops->cas(fill->store, &write->io) == IDEM_PENDING)
			return;
		fill->failed = !write->io.applied;
		fill->store->ops->release(fill->store, &write->io);
	}
	fill->finished = --fill->busy == 0;
}

static void
ended(struct idem_io *io)
{
	struct write *write = (struct write *)(void *)io;

	write->fill->failed = write->fill->failed || !io->applied;
	write->fill->store->ops->release(write->fill->store, io);
	go_on(write);
}

static int
run(struct fill *fill, struct idem_loop *loop)
{
	static struct write writes[UNDER_WAY];

	fill->busy = UNDER_WAY;
	for (size_t i = 0; i < UNDER_WAY; i++) {
		writes[i].fill = fill;
		go_on(&writes[i]);
	}
	return fill->finished || idem_poll_loop_run(loop, &fill->finished, -1) == IDEM_OK ? 0 : 1;
}

static int
open_region(const char *path, struct idem_store **ret_store)
{
	struct idem_memory_options options = {0};
	struct stat stat;
	int fd = open(path, O_RDWR);

	if (fd < 0 || fstat(fd, &stat) != 0)
		return IDEM_E_SYSTEM;
	options.len = (size_t)stat.st_size;
	options.region = mmap(NULL, options.len, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
	return options.region == MAP_FAILED ? IDEM_E_SYSTEM : idem_memory_open(&options, ret_store);
}

int
main(int argc, char **argv)
{
	static const struct idem_response response = {
		.status = 201, .reason = {"201 Created", 11}, .body_kept = true};
	struct idem_store_options options = {.timeout_ms = 60000};
	char record[256], why[512] = "";
	struct fill fill = {.record = {record, idem_response_head_len(&response)}};
	int rc;

	if (argc != 3 || idem_poll_loop_new(&options.loop) != IDEM_OK)
		return 2;
	idem_response_encode_head(&response, record);
	options.uri = argv[1];
	fill.count = strtoul(argv[2], NULL, 10);
	rc = argv[1][0] == '/' ? open_region(argv[1], &fill.store)
	                       : idem_store_open(&options, &fill.store, why, sizeof why);
	if (rc != IDEM_OK) {
		(void)fprintf(stderr, "%s\n", why);
		return 2;
	}
	rc = run(&fill, options.loop);
	idem_store_close(fill.store);
	idem_poll_loop_free(options.loop);
	return rc != 0 || fill.failed;
}
