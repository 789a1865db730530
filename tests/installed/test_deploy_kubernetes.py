"""The chart and the sidecar example: installed into an API server, then run as processes. There is no real cluster."""
import concurrent.futures
import contextlib
import itertools
import json
import re
import sys

import pytest

from checkout import VERSION
from cluster import Cluster, Gateway, Namespace
from container import with_bundle
from deploy import CALLER
from fresh import commands
from harness.client import request
from harness.manual import ROOT
from harness.ports import free_port
from harness.redis import Redis
from harness.tools import Server
from harness.wait import wait_until

CHART = ROOT / "packaging/helm"
NEEDED = {"image": {"repository": "registry.example.com/idem"}, "upstream": "http://api:9000"}
STORE = "redis://gateway:swordfish@redis:6379"
DIGEST = "sha256:" + "0" * 64
NUMBERS = itertools.count()
# An application that drops its requests on SIGTERM, as many do. It reports each one on a port, and then works for a while.
APPLICATION = """
import http.server, socket, sys, time
class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        socket.create_connection(("127.0.0.1", int(sys.argv[2]))).close()
        time.sleep(float(sys.argv[3]))
        self.send_response(201)
        self.send_header("Content-Length", "0")
        self.end_headers()
http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
"""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with contextlib.ExitStack() as later:
        yield Cluster(tmp_path_factory.mktemp("cluster"), later)


@pytest.fixture
def namespace(cluster):
    return Namespace(cluster, f"test-{next(NUMBERS)}")


@pytest.fixture
def redis():
    """Not started yet."""
    server = Redis("--user", "gateway", "on", ">swordfish", "~*", "&*", "+@all", start=False)
    yield server
    server.stop()


@pytest.fixture
def pod(namespace, bundle, tally, redis, tmp_path):
    system, numbers = with_bundle(tmp_path / "root", bundle), itertools.count()
    with contextlib.ExitStack() as later:
        def make(deployment="idem", api=tally.port):
            gateway = Gateway(namespace, deployment, system, tmp_path / str(next(numbers)), {9000: api, 6379: redis.port})
            return later.enter_context(contextlib.closing(gateway)).launch()

        yield make


def helm(namespace, values):
    return namespace.attempt("helm", "upgrade", "--install", "idem", CHART, "--values=-", text=json.dumps({**NEEDED, **values}))


def install(namespace, **values):
    done = helm(namespace, values)
    assert done.returncode == 0, done.stderr
    return namespace.get("deployment", "idem")["spec"]


def follow_page(namespace, containing):
    script = commands("docs/gateway/deploy.md", containing).replace("--wait", "")
    script = re.sub(r"\b(helm|kubectl) ", rf"\1 --namespace={namespace.name} ", script)
    done = namespace.cluster.attempt("sh", "-ec", f'cd "$0"\n{script}', ROOT)
    assert done.returncode == 0 and "Warning" not in done.stderr, done.stderr


def make_secret(namespace, uri=STORE, key="uri"):
    namespace("kubectl", "create", "secret", "generic", "idem-store", f"--from-literal={key}={uri}")


def charge(gateway, key="once"):
    return request(gateway, "/charges", key, headers=CALLER)


def test_the_namespace_refuses_a_pod_that_is_not_restricted(namespace):
    template = install(namespace)["template"]
    del template["spec"]["containers"][0]["securityContext"]
    assert 'violates PodSecurity "restricted' in namespace.admit(template).stderr


def test_two_replicas_of_the_page_share_their_keys_and_drain(namespace, pod, redis, tally):
    make_secret(namespace)
    follow_page(namespace, "helm install")
    assert namespace.get("deployment", "idem")["spec"]["replicas"] == 2
    one, other = pod(), pod()
    one.wait_until(lambda: one.probe("liveness"))
    assert not one.probe("readiness")
    redis.start()

    service = namespace.get("service", "idem")["spec"]
    assert service["selector"].items() <= one.template["metadata"]["labels"].items()
    assert [one.container_port(port["targetPort"]) for port in service["ports"]] == [8080]
    first, retry = charge(one.ready()), charge(other.ready())
    assert first.status == 200 and retry.replayed and retry.same_as(first) and tally.count() == 1

    one.terminate()
    wait_until(lambda: not one.probe("readiness"), what="the drain")
    assert one.probe("liveness") and charge(one, "draining").status == 200
    assert one.exit_code() == 0 and "swordfish" not in one.output.read_text()


def test_the_lines_of_a_file_are_options_of_the_chart(namespace, pod):
    install(namespace, options={"caller": "header X-Api-Key", "required": False, "max-response": 2000000,
                                "route": ["POST,PUT /charges", "POST /users/{id}/refunds ttl=7d"]})
    gateway = pod().ready()
    paths = ["/users/7/refunds", "/users/7/refunds", "/login", "/login"]
    assert [request(gateway, path, path, headers=[("X-Api-Key", "a")]).replayed for path in paths] == [False, True, False, False]
    assert request(gateway, "/charges").status == 200


def test_by_default_one_replica_keeps_its_keys_on_a_volume_that_outlives_it(namespace, pod, tally):
    assert install(namespace, drainSeconds=0)["strategy"] == {"type": "Recreate"}
    gateway = pod().ready()
    first = charge(gateway)
    gateway.terminate()
    assert gateway.exit_code() == 0
    for file in gateway.mounts["/var/lib/idem"].iterdir():
        file.chmod(0o660)  # as fsGroup does at each mount
    retry = charge(gateway.launch().ready())
    assert first.status == 200 and retry.replayed and tally.count() == 1
    namespace("helm", "uninstall", "idem")
    assert "deletionTimestamp" not in namespace.get("persistentvolumeclaim", "idem")["metadata"]


def test_options_reach_the_gateway_and_a_password_only_the_secret(namespace, pod, redis):
    options = {"guard": ["/charges", "/refunds"], "observe": False, "scope": "$http_x_api_key required", "set": ['label="a: {b}"', "required=off"]}
    assert "swordfish" not in json.dumps(install(namespace, store={"uri": STORE}, options=options))
    redis.start()
    gateway = pod().ready()
    assert b"scope-missing" in charge(gateway).body
    assert [request(gateway, "/other", "once").replayed for _ in range(2)] == [False, False]
    assert [request(gateway, "/refunds", "once", headers=[("X-Api-Key", "me")]).replayed for _ in range(2)] == [False, True]
    wait_until(lambda: "a: {b}" in gateway.output.read_text(), what="the label in the log")


def test_an_upgrade_to_another_store_replaces_the_pods(namespace):
    specs = [install(namespace, **values) for values in ({}, {"store": {"uri": STORE}}, {"store": {"uri": STORE + "/1"}}, {})]
    assert [spec["strategy"]["type"] for spec in specs] == ["Recreate", "RollingUpdate", "RollingUpdate", "Recreate"]
    assert specs[1]["template"] != specs[2]["template"]


@pytest.mark.parametrize("image, expected", [
    ({"repository": "registry.example.com:5000/idem"}, f"registry.example.com:5000/idem:{VERSION}"),
    ({"repository": "idem", "tag": "1"}, "idem:1"),
    ({"repository": "idem", "tag": DIGEST}, f"idem@{DIGEST}"),
    ({"repository": "idem", "tag": f"1@{DIGEST}"}, f"idem:1@{DIGEST}"),
])
def test_the_image_is_named_by_a_tag_or_a_digest(namespace, image, expected):
    assert install(namespace, image=image)["template"]["spec"]["containers"][0]["image"] == expected


def test_the_usual_values_of_a_platform_reach_the_pod_and_the_service(namespace):
    """As "--set" gives them, 8081 and true are no strings, which the API server requires."""
    spread = [{"maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "ScheduleAnyway"}]
    template = install(namespace, image={**NEEDED["image"], "pullPolicy": "Never"}, serviceAccountName="gateway", topologySpreadConstraints=spread,
                       podAnnotations={"prometheus.io/port": 8081, "bytes": 10000000, "share": 0.5},
                       podLabels={"mesh": True, "app.kubernetes.io/name": "other"}, service={"annotations": {"internal": True}})["template"]
    assert template["metadata"]["annotations"].items() >= {"prometheus.io/port": "8081", "bytes": "10000000", "share": "0.5"}.items()
    assert template["metadata"]["labels"].items() >= {"mesh": "true", "app.kubernetes.io/name": "idem"}.items()
    pod = template["spec"]
    assert (pod["serviceAccountName"], pod["topologySpreadConstraints"], pod["containers"][0]["imagePullPolicy"]) == ("gateway", spread, "Never")
    assert namespace.get("service", "idem")["metadata"]["annotations"]["internal"] == "true"


def test_the_pods_are_spread_prioritized_and_can_be_scraped(namespace):
    deployment = install(namespace, priorityClassName="payments", podAnnotations={"prometheus.io/path": "/other"})
    pod, annotations = deployment["template"]["spec"], deployment["template"]["metadata"]["annotations"]
    assert pod["priorityClassName"] == "payments"
    assert [(each["topologyKey"], each["labelSelector"]) for each in pod["topologySpreadConstraints"]] == [
        (key, deployment["selector"]) for key in ("kubernetes.io/hostname", "topology.kubernetes.io/zone")]
    assert [annotations[f"prometheus.io/{name}"] for name in ("scrape", "port", "path")] == ["true", "8081", "/other"]


@pytest.mark.parametrize("values, cure", [
    ({"image": {"repository": "registry.example.com/idem:1"}}, "into image.tag"),
    ({"image": {"repository": f"idem@{DIGEST}"}}, "into image.tag"),
    ({"address": "::"}, "address"),
    ({"env": [{"name": "IDEM_SERVE_WORKERS", "value": "4"}]}, "Set options.workers"),
    ({"replicas": 2, "store": {"uri": "# for now\nmemory:"}}, "store.uri must be one line"),
    ({"replicas": 2}, "Name a Redis or PostgreSQL store"),
    ({"replicas": 2, "store": {"uri": " memory:"}}, "Name a Redis or PostgreSQL store"),
    ({"replicas": 3, "store": {"uri": "lmdb:/var/lib/idem?size=1g"}}, "Name a Redis or PostgreSQL store"),
    ({"replicas": 2, "store": {"uri": STORE}, "options": {"store": "memory:"}}, "use the value store.uri"),
    ({"replicas": 2, "store": {"uri": STORE}, "env": [{"name": "IDEM_SERVE_STORE_FILE", "value": "/a"}]}, "use the value store.uri"),
    ({"store": {"uri": "lmdb:/tmp/keys"}}, "write lmdb:/var/lib/idem"),
    ({"store": {"uri": STORE, "existingSecret": "idem-store"}}, "not both"),
    ({"store": {"url": STORE}}, "url"),
    ({"replicaCount": 2}, "replicaCount"),
    ({"options": {"drain-delay": "5m"}}, "use the value drainSeconds"),
    ({"upstream": ""}, "Set upstream"),
    ({"image": {}}, "Set image.repository"),
])
def test_the_chart_refuses_dangerous_and_misspelled_values(namespace, values, cure):
    done = helm(namespace, values)
    assert done.returncode != 0 and cure in done.stderr and "swordfish" not in done.stderr, done.stderr


@pytest.mark.parametrize("secret", [{"uri": "lmdb:/var/lib/idem"}, {"uri": "memory:\n"}, {"uri": "# for now\nmemory:"}, {"key": "url"}])
def test_the_chart_refuses_a_secret_without_a_shared_store(namespace, secret):
    make_secret(namespace, **secret)
    done = helm(namespace, {"replicas": 2, "store": {"existingSecret": "idem-store"}})
    assert done.returncode != 0 and "must name a Redis or PostgreSQL store" in done.stderr and "swordfish" not in done.stderr


def test_the_sidecar_finishes_a_request_before_the_application_stops(namespace, pod, redis, tally, request):
    make_secret(namespace)
    follow_page(namespace, "sidecar.yaml")
    redis.start()
    port = free_port()
    gateway = pod("api", port).ready()
    longer_than_the_drain = int(gateway.environment["IDEM_SERVE_DRAIN_DELAY"].removesuffix("s")) + 2
    application = Server([sys.executable, "-c", APPLICATION, str(port), str(tally.port), str(longer_than_the_drain)], port)
    request.addfinalizer(application.stop)

    processes = {"idem": gateway.process, "application": application.process}
    sidecars = [[each] for each in reversed(gateway.pod.get("initContainers", [])) if each.get("restartPolicy") == "Always"]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        first = pool.submit(charge, gateway)
        wait_until(lambda: tally.ended == 1, what="the request")
        # The kubelet's order: the ordinary containers at once, then the restartable init containers from last to first.
        for group in (gateway.pod["containers"], *sidecars):
            for each in group:
                processes[each["name"]].terminate()
            for each in group:
                processes[each["name"]].wait(gateway.pod["terminationGracePeriodSeconds"])
    assert first.result().status == 201 and gateway.exit_code() == 0
    assert charge(pod("api", port).ready()).replayed
