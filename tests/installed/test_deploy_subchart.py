"""The chart's names and versions: in a parent chart, and in an upgrade from the chart of 0.3.0."""
import contextlib
import itertools
import json
import re
import shutil

import pytest

from chroot import run
from cluster import Cluster, Namespace
from harness.manual import ROOT

CHART = ROOT / "packaging/helm"
RELEASED = "27d1227"
KINDS = "deployments,services,secrets,persistentvolumeclaims,poddisruptionbudgets"
NUMBERS = itertools.count()


def values(api, **more):
    return {"image": {"repository": "registry.example.com/idem"}, "upstream": f"http://{api}:9000", **more}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with contextlib.ExitStack() as later:
        yield Cluster(tmp_path_factory.mktemp("cluster"), later)


@pytest.fixture
def namespace(cluster):
    return Namespace(cluster, f"test-{next(NUMBERS)}")


@pytest.fixture(scope="module")
def released(tmp_path_factory):
    directory = tmp_path_factory.mktemp("released")
    run("git", "-C", ROOT, "archive", f"--output={directory}/chart.tar", f"{RELEASED}:packaging/helm")
    shutil.unpack_archive(directory / "chart.tar", directory / "chart")
    return directory / "chart"


@pytest.fixture
def upgrade(namespace, tmp_path):
    """Installs or upgrades a parent with a copy of the chart for each keyword. All but "idem" are aliases."""
    numbers = itertools.count()

    def attempt(chart, **copies):
        parent = tmp_path / str(next(numbers))
        shutil.copytree(chart, parent / "charts/idem")
        dependencies = [{"name": "idem", "version": "*", **({} if name == "idem" else {"alias": name})} for name in copies]
        (parent / "Chart.yaml").write_text(json.dumps({"apiVersion": "v2", "name": "shop", "version": "1.0.0", "dependencies": dependencies}))
        return helm(namespace, parent, copies)

    return attempt


def helm(namespace, chart, given):
    """Returns the error, if any."""
    done = namespace.attempt("helm", "upgrade", "--install", "shop", chart, "--values=-", text=json.dumps(given))
    return done.stderr if done.returncode else None


def objects(namespace):
    found = namespace("kubectl", "get", KINDS, "--selector=app.kubernetes.io/instance=shop", "--output=json")
    return json.loads(found)["items"]


def identities(namespace):
    return {(each["kind"], each["metadata"]["name"], each["metadata"]["uid"]) for each in objects(namespace)}


def upstreams(namespace):
    """For each Service, those of the pods that it selects."""
    found = objects(namespace)
    pods = [each["spec"]["template"] for each in found if each["kind"] == "Deployment"]
    return {each["metadata"]["name"]: [pod["spec"]["containers"][0]["env"][0]["value"] for pod in pods
                                       if each["spec"]["selector"].items() <= pod["metadata"]["labels"].items()]
            for each in found if each["kind"] == "Service"}


def test_copies_with_suffixes_share_nothing(namespace, upgrade):
    assert upgrade(CHART, **{name: values(name, nameSuffix=name) for name in ("orders", "refunds")}) is None
    assert upstreams(namespace) == {"shop-idem-orders": ["http://orders:9000"], "shop-idem-refunds": ["http://refunds:9000"]}
    for name in upstreams(namespace):
        store, _, keys = namespace.get("deployment", name)["spec"]["template"]["spec"]["volumes"]
        assert store["secret"]["secretName"] == keys["persistentVolumeClaim"]["claimName"] == name
    assert len(identities(namespace)) == 8


@pytest.mark.parametrize("other, suffix", [("orders", ""), ("idem", ""), ("orders", "same")])
def test_copies_with_one_name_are_refused(namespace, upgrade, other, suffix):
    error = upgrade(CHART, **{name: values(name, nameSuffix=suffix) for name in (other, "refunds")})
    assert error and all(word in error for word in (f"charts/{other}", "charts/refunds", "its own nameSuffix")), error
    assert objects(namespace) == []


def test_a_suffix_is_refused_if_it_makes_a_name_too_long(namespace):
    room = 63 - len("shop-idem-")
    error = helm(namespace, CHART, values("orders", nameSuffix="a" * (room + 1)))
    assert error and "Shorten nameSuffix or the release name by 1" in error, error
    assert objects(namespace) == []
    assert helm(namespace, CHART, values("orders", nameSuffix="a" * room)) is None


@pytest.mark.parametrize("number", [0, 2, 20260101])
def test_a_suffix_may_be_a_number(namespace, number):
    assert helm(namespace, CHART, values("orders", nameSuffix=number)) is None
    assert list(upstreams(namespace)) == [f"shop-idem-{number}"]


@pytest.mark.parametrize("copy", [None, "idem", "orders"], ids=["alone", "subchart", "alias"])
@pytest.mark.parametrize("more", [{}, {"replicas": 2, "store": {"uri": "redis://redis"}}], ids=["lmdb", "redis"])
def test_an_upgrade_keeps_every_object(namespace, upgrade, released, copy, more):
    def install(chart):
        assert (upgrade(chart, **{copy: values("orders", **more)}) if copy else helm(namespace, chart, values("orders", **more))) is None
        return identities(namespace), upstreams(namespace), namespace.get("deployment", "shop-idem")["spec"]["template"]["spec"]["volumes"]

    assert install(released) == install(CHART)


@pytest.mark.parametrize("earlier", [["orders"], ["orders", "refunds"]], ids=["one alias", "two aliases"])
def test_the_copy_without_a_suffix_keeps_the_objects_of_an_earlier_release(namespace, upgrade, released, earlier):
    assert upgrade(released, **{name: values(name) for name in earlier}) is None
    before = identities(namespace)
    assert upgrade(CHART, orders=values("orders"), refunds=values("refunds", nameSuffix="refunds")) is None
    assert before < identities(namespace)
    assert upstreams(namespace) == {"shop-idem": ["http://orders:9000"], "shop-idem-refunds": ["http://refunds:9000"]}


@pytest.mark.parametrize("version, tag", [("0.3.0+abc", "0.3.0"), ("0.3.0-rc.1+a.b", "0.3.0-rc.1"), ("0.3.0+" + "a." * 40 + "a", "0.3.0")],
                         ids=["build", "candidate", "long"])
def test_any_version_installs_and_names_an_image(namespace, tmp_path, version, tag):
    file = shutil.copytree(CHART, tmp_path / "chart") / "Chart.yaml"
    file.write_text(re.sub(r"(?m)^version: .*", f"version: {version}", file.read_text()))
    assert helm(namespace, file.parent, values("orders")) is None
    assert namespace.get("deployment", "shop-idem")["spec"]["template"]["spec"]["containers"][0]["image"] == f"registry.example.com/idem:{tag}"
