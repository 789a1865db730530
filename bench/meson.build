executable('bench_memory', 'memory.c', dependencies: idem_dep, c_args: strict_args)
executable('bench_lmdb', 'lmdb.c', dependencies: idem_dep, c_args: strict_args)
executable('bench_json', 'json.c', dependencies: idem_dep, c_args: strict_args)
shared_module('slow_flush', 'slow_flush.c')
