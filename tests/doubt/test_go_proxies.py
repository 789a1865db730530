"""A proxy in Go resends a request without a body because of its key, unless a recipe of docs/gateway/backends.md is used."""
import re
import subprocess

import pytest

from backends import APPS
from harness.client import request
from harness.gateway import MODULE, NGINX, temp_paths
from harness.manual import find_table
from harness.outcomes import problem
from harness.ports import free_port
from harness.served import Served
from harness.tally import Tally
from scene import RECIPES, Scene, Server, prepare_caddy, prepare_traefik

pytestmark = pytest.mark.sweep

NO_REUSE = dict(re.findall(r"^\| (\w+) \| `(.+?)` \|", find_table("| Proxy | Setting |"), re.M))
HOSTS = ["serve", "module"]
HEADERS = ["Idempotency-Key", "X-Idempotency-Key"]
NGINX_CONF = """
load_module {module};
daemon off; master_process off; pid nginx.pid; error_log stderr;
events {{}}
http {{
    {temp} access_log off;
    idempotency_store keys memory:;
    server {{
        listen 127.0.0.1:{port};
        proxy_http_version 1.1;
        {recipe}
        location /ship {{ idempotency keys; {settings} proxy_pass http://127.0.0.1:{proxy}; }}
        location / {{ proxy_pass http://127.0.0.1:{proxy}; }}
    }}
}}
"""


class Shop(Tally):
    """Keeps its connections, but loses the one of its first shipment, as a crashing worker does."""

    def _answer(self, connection, sent, number):
        sent.query.update(status=["201"], keep=["1"])
        if sent.path == "/ship" and self.count("/ship") == 1:
            sent.query["drop"] = ["1"]
        return super()._answer(connection, sent, number)


def prepare_go(directory, port, backend, setting):
    (directory / "proxy.go").write_text((APPS / "proxy.go").read_text().replace("Transport{}", f"Transport{{{setting}}}"))
    subprocess.run(["go", "build", "proxy.go"], cwd=directory, check=True)
    return f"./proxy 127.0.0.1:{port} 127.0.0.1:{backend}"


PROXIES = {"Go": prepare_go, "Traefik": prepare_traefik, "Caddy": prepare_caddy}


@pytest.fixture
def shop():
    made = Shop()
    yield made
    made.close()


@pytest.fixture
def start(shop):
    """Starts a proxy, whose probe leaves a connection to reuse, and returns a gateway in front of it."""
    def start_both(proxy, host, recipe="", proxy_setting="", **settings):
        inner, outer = free_port(), free_port()
        Server(scene, PROXIES[proxy](scene.dir, inner, shop.port, proxy_setting), inner)
        if host == "serve":
            (scene.dir / "idem.conf").write_text(f"upstream http://127.0.0.1:{inner}\n{recipe}\n")
            words = ["--config", str(scene.dir / "idem.conf")]
            sets = [f"--set={name}={value}" for name, value in settings.items()]
            return scene.enter_context(Served(scene.dir, *words, *sets, "--store", "memory:", scope=None))
        directives = "".join(f"idempotency_{name} {value};" for name, value in settings.items())
        (scene.dir / "nginx.conf").write_text(NGINX_CONF.format(module=MODULE, temp=temp_paths(scene.dir), port=outer, proxy=inner,
                                                                recipe=recipe, settings=directives))
        return Server(scene, f"{NGINX} -e stderr -p {scene.dir} -c nginx.conf", outer)

    with Scene(RECIPES) as scene:
        yield start_both


def ship(gateway, *headers, body=b""):
    return request(gateway, "/ship", body=body, headers=[("Authorization", "ann"), *((name, "order-7") for name in headers)])


def variable_of(header):
    return "$http_" + header.lower().replace("-", "_")


@pytest.mark.parametrize("host, header", zip(HOSTS, HEADERS))
@pytest.mark.parametrize("proxy", PROXIES)
def test_without_a_recipe_one_request_is_executed_twice(start, shop, proxy, host, header):
    assert ship(start(proxy, host, key=variable_of(header)), header).status == 201 and shop.count("/ship") == 2


@pytest.mark.parametrize("proxy", PROXIES)
def test_a_request_with_a_body_is_not_resent(start, shop, proxy):
    assert ship(start(proxy, "serve"), *HEADERS, body=b"{}").status == 502 and shop.count("/ship") == 1


@pytest.mark.parametrize("host", HOSTS)
@pytest.mark.parametrize("proxy", PROXIES)
def test_a_renamed_key_arrives_once(start, shop, proxy, host):
    gateway = start(proxy, host, RECIPES[f"rename-{host}"])
    assert ship(gateway, *HEADERS).status == 502 and problem(ship(gateway, *HEADERS)) == "outcome-unknown"
    assert shop.count("/ship") == 1 and shop.requests[-1].header("Client-Key") == ["order-7"]


@pytest.mark.parametrize("host", HOSTS)
@pytest.mark.parametrize("header, variable", zip(HEADERS, ["$http_idempotency_key", "$idempotency_client_key"]))
def test_the_asked_route_gets_the_renamed_key(start, shop, host, header, variable):
    gateway = start("Go", host, RECIPES[f"rename-{host}"].replace("$http_idempotency_key", variable), key=variable_of(header), in_doubt="ask=/asked")
    assert ship(gateway, header).status == 502 and ship(gateway, header).replayed
    assert [(sent.path, sent.header("Client-Key")) for sent in shop.requests[-2:]] == [("/ship", ["order-7"]), ("/asked", ["order-7"])]


@pytest.mark.parametrize("proxy", PROXIES)
def test_without_reuse_the_key_arrives_once_under_its_own_name(start, shop, proxy):
    gateway = start(proxy, "serve", proxy_setting=NO_REUSE[proxy])
    assert ship(gateway, *HEADERS).status == 502 and problem(ship(gateway, *HEADERS)) == "outcome-unknown"
    assert shop.count("/ship") == 1 and shop.requests[-1].header("Idempotency-Key") == ["order-7"]
