executable('tables', 'tables.c', dependencies: idem_dep, include_directories: include_directories('../..'), c_args: strict_args)
