executable('threads', 'threads.c', dependencies: [idem_dep, threads], c_args: strict_args)
executable('loop', 'loop.c', dependencies: idem_dep, c_args: strict_args)
executable('microhttpd', 'microhttpd.c', dependencies: idem_microhttpd_dep, c_args: strict_args)
