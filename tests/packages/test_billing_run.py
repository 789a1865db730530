"""The manual's billing run in Python, Node and Go, through a kill and the outages of its provider and its store."""

import re
import signal
import subprocess

import pytest

from harness.go_service import GO, SOURCES, find_environment
from harness.manual import find_recipe
from harness.node import WASM, find_modules
from harness.ports import free_port
from harness.python_package import find_package, find_python

pytestmark = [pytest.mark.release, pytest.mark.parametrize("store", ["redis", "postgres"])]

CUSTOMERS = [str(number) for number in range(10, 50)]

# Each program takes a month and the customers, and prints its charges. Customer 15 is declined.
# From customer 30 on, the provider's answer is lost if FAULT is "outage", and the process dies if it is "kill".
PYTHON = """
import os, sys
from idem_middleware import Idem
idem = Idem(os.environ["IDEM_STORE_URI"], lease="5s")
class CardDeclined(Exception): pass
def mark_unpaid(month, customer): print("unpaid", customer, flush=True)
def charge(month, customer):
    if customer == "15": raise CardDeclined
    print("charged", customer, flush=True)
    if customer >= "30" and os.environ["FAULT"] == "kill": os.kill(os.getpid(), 9)
    if customer >= "30" and os.environ["FAULT"] == "outage": raise OSError("no answer")
%s
bill_all(sys.argv[1], sys.argv[2:])
"""
NODE = r"""
import { writeSync } from "node:fs";
import { createIdem } from "idem-middleware";
const idem = createIdem({ store: process.env.IDEM_STORE_URI, lease: "5s" });
class CardDeclined extends Error {}
const markUnpaid = async (month, customer) => writeSync(1, `unpaid ${customer}\n`);
async function charge(month, customer) {
  if (customer === "15") throw new CardDeclined();
  writeSync(1, `charged ${customer}\n`);
  if (customer >= "30" && process.env.FAULT === "kill") process.kill(process.pid, 9);
  if (customer >= "30" && process.env.FAULT === "outage") throw new Error("no answer");
}
%s
await billAll(process.argv[2], process.argv.slice(3));
"""
GO_PROGRAM = """
package main
import ("context"; "errors"; "fmt"; "log"; "os"; "syscall"; "time"; "idem.invalid/middleware/idem")
var ErrCardDeclined = errors.New("declined")
func markUnpaid(_ context.Context, _, customer string) error { fmt.Println("unpaid", customer); return nil }
func charge(_ context.Context, _, customer string) error {
    if customer == "15" { return ErrCardDeclined }
    fmt.Println("charged", customer)
    if customer >= "30" && os.Getenv("FAULT") == "kill" { syscall.Kill(os.Getpid(), 9) }
    if customer >= "30" && os.Getenv("FAULT") == "outage" { return errors.New("no answer") }
    return nil
}
%s
func main() {
    i, err := idem.Open(os.Getenv("IDEM_STORE_URI"), idem.Lease(5*time.Second))
    if err != nil { log.Fatal(err) }
    if err := billAll(context.Background(), i, os.Args[1], os.Args[2:]); err != nil { log.Fatal(err) }
}
"""


@pytest.fixture(scope="module", params=["python", "js", "go"])
def program(request, tmp_path_factory):
    """The command that runs the recipe."""
    home, recipe = tmp_path_factory.mktemp("billing"), find_recipe(request.param, "billing")
    if request.param == "python":
        return [find_python("newest"), "-c", PYTHON % recipe]
    if request.param == "js":
        (home / "node_modules").symlink_to(find_modules()["NODE_PATH"])
        (home / "bill.mjs").write_text(NODE % recipe)
        return ["node", home / "bill.mjs"]
    (home / "main.go").write_text(GO_PROGRAM % recipe)
    subprocess.run([GO, "build", "-race", "-o", home / "bill", home / "main.go"], cwd=SOURCES, env=find_environment(), check=True)
    return [home / "bill"]


def run(command, uri, fault=""):
    environment = {**find_modules(), **WASM, "PYTHONPATH": find_package(), "IDEM_STORE_URI": uri, "FAULT": fault}
    return subprocess.run(command, env=environment, capture_output=True, text=True, timeout=300, check=False)


@pytest.mark.parametrize(("fault", "code"), [("kill", -signal.SIGKILL), ("outage", 1)])
def test_a_second_run_charges_the_others_and_names_the_one_in_doubt(program, uri, key, fault, code):
    command = [*program, key, *CUSTOMERS]
    first, second = run(command, uri, fault), run(command, uri)
    assert (first.returncode, second.returncode) == (code, 1), first.stderr + second.stderr
    assert (first.stdout + second.stdout).splitlines() == ["unpaid 15" if each == "15" else f"charged {each}" for each in CUSTOMERS]
    assert re.findall(r"\b(\d\d): outcome-unknown", second.stderr) == ["30"]


def test_each_month_is_charged_once(program, uri, key):
    runs = [run([*program, key + month, "10"], uri) for month in ("may", "may", "june")]
    assert [(each.returncode, each.stdout) for each in runs] == [(0, "charged 10\n"), (0, ""), (0, "charged 10\n")]


def test_a_run_stops_while_the_store_is_down(program, store):
    done = run([*program, "may", *CUSTOMERS], f"{store}://127.0.0.1:{free_port()}")
    assert (done.returncode, done.stdout) == (1, "")
    assert "store-unavailable" in done.stderr and "11: store-unavailable" not in done.stderr
