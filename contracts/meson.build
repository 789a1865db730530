# The library has these, for the driver, the module and the command.
contract_sources = files('contracts.c')
contracts_dep = declare_dependency(include_directories: include_directories('.'))
