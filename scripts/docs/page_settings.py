"""The blocks of gateway/settings.md: the head of each entry, and the lines of idem.conf."""
import itertools
import re

from markup import anchor, bullets, code, paragraphs
from page_commands import Option
from source_text import Mismatch, read
from tables import Setting

STATUSES = "see [Outcomes](reference/outcomes.md)"
# The directives that have a syntax of their own: their values, and their default unless settings.def has it.
OWN_SYNTAX = {
    "idempotency": ("STORE [observe] | off", "`off`"),
    "admin": ("STORE token_file=FILE", ""),
    "answer": ('CODE|default [status=N] [type=TYPE] ["header=NAME: VALUE" …] [without=NAME …] [TEXT] | CODE|default off', ""),
    "contract": ("NAME|off", "`off`"),
    "correctable": ("STATUS … | none", STATUSES),
    "docs_url": ("URL", ""),
    "fallback_scope": ("EXPRESSION|off", "`off`"),
    "fingerprint": ("EXPRESSION", '`"$request_method $request_uri"`'),
    "fingerprint_body": ("auto|raw|off | json [unpack] [ignore=POINTER …] [only=POINTER …]", ""),
    "first_sent": ("EXPRESSION|uuid7|off [skew=TIME] [required]", "`off`"),
    "former_key": ("EXPRESSION|off", "`off`"),
    "former_scope": ("EXPRESSION [required] [verified|unverified] | off", "`off`"),
    "hide_header": ("NAME …", ""),
    "in_doubt": ("reject|retry|ask=PATH", ""),
    "jsonrpc": ("METHOD … | off", "`off`"),
    "key": ("PART … [or PART …]", "`header Idempotency-Key`. Default in nginx: `$http_idempotency_key`"),
    "key_format": ("any | uuid [nocase]", "`any`"),
    "key_length": ("MIN MAX", "`1 255`"),
    "label": ("EXPRESSION", '`"$idempotency_client_key $request_method $uri"`. Default in nginx: none'),
    "log_secret": ("FILE", ""),
    "login_page": ("PAGE … | off", "`off`"),
    "methods": ("METHOD[=/PREFIX] … [optional|lenient METHOD[=/PREFIX] …]", ""),
    "namespace": ("EXPRESSION [body] | off", "`off`"),
    "outcome": ("OUTCOME CONDITION … | EXPRESSION", ""),
    "policy": ("PREFIX", ""),
    "probe": ("PATH [host=NAME] | off", "`off`"),
    "response_header": ("NAME VALUE [recorded]", ""),
    "retryable": ("STATUS … | none", STATUSES),
    "scope": ("EXPRESSION [required] [verified|unverified]", "`caller header Authorization`. Default in nginx: `$http_authorization`"),
    "silence": ("CODE … | none", "`none`"),
    "status": ("", ""),
    "store": ("NAME URI [OPTION=VALUE …]", ""),
    "stream": ("auto|on [linger=TIME]", ""),
    "token": ("FILE [issuer=TEXT] [audience=TEXT]… [header=NAME]… [cookie=NAME]… | off", "`off`"),
    "token_claim": ("$VARIABLE POINTER [optional]", ""),
    "trace_header": ("NAME|off", "`off`"),
    "unknown": ("STATUS … | none", STATUSES),
    "whoami": ("PATH POINTER|header=NAME [cache=TIME] | off", "`off`"),
}
# Where idem.conf does not simply repeat the directive: its lines, and its options for a route.
OTHER_SPELLING: dict[str, tuple[list[str], list[str]]] = {
    "idempotency": (["observe on|off"], ["observe=on|off"]),
    "admin": (["admin ADDRESS:PORT", "admin-token-file FILE"], []),
    "contract": (["contract [PATH] NAME"], ["contract=NAME"]),
    "former_scope": (["former-caller KIND …", "former-scope EXPRESSION …"], ['former-caller="…"', 'former-scope="…"']),
    "in_doubt": (["in-doubt reject|retry", "ask PATH"], ["in-doubt=reject|retry", "ask=PATH"]),
    "log_secret": (["log-secret-file FILE"], []),
    "methods": ([f"methods {OWN_SYNTAX['methods'][0]}"], []),
    "policy": (["policy PATH"], []),
    "repeatable": (["repeatable off"], ["repeatable=on|off"]),
    "scope": (["caller KIND …", "scope EXPRESSION …"], ['caller="…"']),
    "status": (["status ADDRESS:PORT"], []),
    "store": (["store URI"], []),
    "token": (["caller oidc ISSUER …", "token URL|FILE …"], ['caller="oidc …"']),
    "whoami": (["caller whoami PATH …", "whoami PATH …"], ['caller="whoami …"']),
}
# The lines that a section explains, instead of a directive's entry or the man page.
IN_SECTIONS = {"caller": "#callers", "former-caller": "#callers", "route": "#routes", "set": "gateway/settings.md#routes-and-directives"}
CONTEXTS = {"MAIN_CONF": ", only in `http`", "LOC_CONF": ", only in `location`", "IDEMPOTENCY_ANYWHERE": ""}


def name_directive(name: str) -> str:
    return name if name == "idempotency" else f"idempotency_{name}"


def list_directives(settings: list[Setting]) -> dict[str, tuple[str, str]]:
    """Returns the values and the context of each directive, by its name without the prefix."""
    found = {each.name: ("on|off" if each.type == "flag" else "|".join(each.words) or each.type.upper(), "")
             for each in settings if each.has_directive}
    for name, context in re.findall(r'\{ ngx_string\("(?:idempotency_)?(\w+)"\),\s*NGX_HTTP_(\w+)', read("nginx/setup/directives.c")):
        if name not in OWN_SYNTAX:
            raise Mismatch(f"add the values of {name_directive(name)} to OWN_SYNTAX in scripts/docs/page_settings.py")
        found[name] = OWN_SYNTAX[name][0], CONTEXTS[context]
    return found


def spell_for_file(name: str, values: str) -> list[str]:
    return OTHER_SPELLING[name][0] if name in OTHER_SPELLING else [f"{name.replace('_', '-')} {values}"]


def name_entry(name: str, values: str) -> str:
    """Returns the heading of a directive's entry, which is its name in idem.conf."""
    lines = [line.split()[0] for line in spell_for_file(name, values)]
    own = name.replace("_", "-")
    return own if own in lines else lines[0]


def describe_default(name: str, settings: list[Setting]) -> str:
    rows = {each.name: each.defaults for each in settings if "module" in each.defaults}
    if name not in rows:
        return OWN_SYNTAX[name][1]
    if rows[name]["module"] is None:
        return ""
    gateway, module = (code(rows[name][host] or "") for host in ("serve", "module"))
    if name == "stream":
        return f"{gateway}, with `linger={rows['linger']['serve']}`"
    return gateway if gateway == module else f"{gateway}. Default in nginx: {module}"


def describe_entry(name: str, values: str, context: str, default: str) -> str:
    """The page says once which values a route and nginx take, so an entry shows only exceptions. Links can name the directive."""
    joint = " and " if name == "admin" else " or "
    directive = name_directive(name)
    head = anchor(directive) + joint.join(map(code, spell_for_file(name, values))) + (f". Default: {default}" if default else "")
    if name not in OTHER_SPELLING:
        return paragraphs(head, f"nginx: `{directive}`")
    options = joint.join(map(code, OTHER_SPELLING[name][1])) or "no such option"
    return paragraphs(head, bullets([f"Route: {options}", f"nginx: `{f'{directive} {values}'.strip()};`{context}"]))


def entries(settings: list[Setting]) -> dict[str, str]:
    return {name: describe_entry(name, values, context, describe_default(name, settings))
            for name, (values, context) in list_directives(settings).items()}


def describe_own_line(option: Option, names: set[str]) -> str:
    """The man page has it as a flag."""
    syntax = option.syntax.partition("--")[2].replace("'", "")
    text = re.sub(r"`--([\w-]+)", lambda flag: f"`{flag[1]}" if flag[1] in names else flag[0], option.text)
    return f"### {option.name[2:]}\n\n{code(syntax)}: {text}"


def lines(settings: list[Setting], options: list[Option]) -> dict[str, str]:
    places = {line.split()[0]: f"#{name_entry(name, values)}"
              for name, (values, _) in list_directives(settings).items() for line in spell_for_file(name, values)} | IN_SECTIONS
    own = [option for option in options if option.name[2:] not in places]
    places |= {option.name[2:]: f"#{option.name[2:]}" for option in own}
    return {
        "all lines": bullets(", ".join(f"[`{name}`]({places[name]})" for name in names)
                             for _, names in itertools.groupby(sorted(places), lambda name: name[0])),
        "own lines": paragraphs(*(describe_own_line(option, set(places)) for option in own)),
    }
