contract_texts = custom_target(
  input: [
    'a2a.conf',
    'acp.conf',
    'cloudevents.conf',
    'double-submit.conf',
    'draft.conf',
    'github-webhooks.conf',
    'jsonrpc.conf',
    'openai.conf',
    'repeatable-requests.conf',
    'shopify-webhooks.conf',
    'standard-webhooks.conf',
    'stripe-webhooks.conf',
    'stripe.conf',
  ],
  output: 'idem_contract_texts.h',
  command: [find_program('embed.sh')],
  capture: true)

# The library has these, for the driver, the module and the command.
contract_sources = [files('contracts.c'), contract_texts]
contracts_dep = declare_dependency(include_directories: include_directories('.'))
