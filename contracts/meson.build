# Compiled into the module and into the command.  The library has no directives.
contracts_dep = declare_dependency(
  sources: ['contracts.c', custom_target(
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
    capture: true)],
  include_directories: include_directories('.'))
