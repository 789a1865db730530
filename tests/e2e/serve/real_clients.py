"""Real HTTP clients, which follow redirects and unpack responses by their own rules.

Each is a context manager that yields send(method, url, headers, body). That returns the final Answer.
"""
import contextlib
import dataclasses
import json
import subprocess
import urllib.parse

from harness.browser import Browser

FETCH = """async (method, url, headers, body) => {
  try {
    const response = await fetch(url, { method, headers, body, cache: "no-store", signal: AbortSignal.timeout(60000) });
    return [response.status, await response.text(), response.url, Object.fromEntries(response.headers)];
  } catch (error) {
    return [0, String(error.cause ?? error)];
  }
}"""


@dataclasses.dataclass
class Answer:
    """If the client gave up, the status is 0 and the body says why. The names of headers are in lower case."""
    status: int
    body: str
    url: str = ""
    headers: dict = dataclasses.field(default_factory=dict)


@contextlib.contextmanager
def node_fetch():
    program = f"""const send = {FETCH};
        require("node:readline").createInterface(process.stdin)
          .on("line", async (line) => console.log(JSON.stringify(await send(...JSON.parse(line)))))
          .on("close", () => process.exit());"""
    with subprocess.Popen(["node", "-e", program], stdin=subprocess.PIPE, stdout=subprocess.PIPE, encoding="utf-8") as node:
        def send(*request):
            print(json.dumps(request), file=node.stdin, flush=True)
            return Answer(*json.loads(node.stdout.readline()))

        yield send


@contextlib.contextmanager
def chromium():
    """Calls fetch() on the page /login of the request's origin. Each origin keeps its tab, because loading a page is slow."""
    tabs = {}
    with contextlib.closing(Browser()) as browser:
        def send(method, url, headers, body):
            page = urllib.parse.urljoin(url, "/login")
            browser.session = tabs.get(page)
            if browser.session is None:
                tab = browser.ask("Target.createTarget", url="about:blank")["targetId"]
                browser.session = tabs[page] = browser.ask("Target.attachToTarget", targetId=tab, flatten=True)["sessionId"]
                browser.open(page)
            call = f"({FETCH})(...{json.dumps([method, url, headers, body])})"
            return Answer(*browser.ask("Runtime.evaluate", expression=call, awaitPromise=True, returnByValue=True)["result"]["value"])

        yield send


@contextlib.contextmanager
def curl():
    """Names the method with -X, as most people do. So curl keeps it after every redirect, but drops the body after 301 to 303."""
    def send(method, url, headers, body):
        words = ["curl", "-q", "-s", "--noproxy", "*", "--max-time", "60", "--location", "--compressed", "-X", method, url,
                 "--write-out", "%{stderr}%{response_code}\n%{url_effective}\n%{header_json}"]
        for name, value in headers.items():
            words += ["-H", f"{name}: {value}"]
        if body is not None:
            words += ["-d", body]
        done = subprocess.run(words, capture_output=True, encoding="utf-8", check=False)
        if done.returncode != 0:
            return Answer(0, f"curl's error {done.returncode}")
        status, final_url, fields = done.stderr.split("\n", 2)
        return Answer(int(status), done.stdout, final_url, {name: ", ".join(values) for name, values in json.loads(fields).items()})

    yield send


@contextlib.contextmanager
def python_requests():
    import requests  # `make test` imports this file too, and does not install that package.

    with requests.Session() as session:
        session.trust_env = False

        def send(method, url, headers, body):
            try:
                response = session.request(method, url, headers=headers, data=body, timeout=60)
            except requests.TooManyRedirects as error:
                return Answer(0, str(error))
            return Answer(response.status_code, response.content.decode(), response.url, dict(response.headers.lower_items()))

        yield send


CLIENTS = {"fetch": node_fetch, "curl": curl, "Chromium": chromium, "requests": python_requests}
