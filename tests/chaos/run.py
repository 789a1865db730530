#!/usr/bin/python3
"""Runs gateways, clients and a backend under two faults at a time, and checks the promises of docs/reference/guarantees.md.

Each store gets its own PID, mount and network namespaces, so no process, mount or file outlives the run, however it ends.
Exit status: 0 if all promises held, 1 if one was broken or the run proved nothing, 2 if it cannot run here.
"""
import argparse
import contextlib
import os
import pathlib
import random
import shutil
import signal
import subprocess
import sys

HERE = pathlib.Path(__file__).resolve().parent
STORES = ("lmdb", "redis", "redis-single", "postgres")
# Mistakes in the configuration, which a run must notice.
PLANTS = {"pass": "idempotency_store_error pass", "scope": "one scope for all callers", "async": "no waiting for replicas",
          "impatient": "too little time for late responses", "unpinned": "idempotency_new_credential execute"}
NEEDS = """The chaos test needs PID, mount and network namespaces for its servers and their small disks, and cannot create them:
  {}
Run it as root, or allow user namespaces (sysctl user.max_user_namespaces; on Ubuntu also
kernel.apparmor_restrict_unprivileged_userns=0). A container must be privileged."""


def isolated(*command):
    """The shell is process 1: it reaps orphans, and the kernel ends all other processes when it ends."""
    user = ["--map-current-user", "--keep-caps"] if os.geteuid() else []
    return ["setpriv", "--pdeathsig", "KILL", "unshare", *user, "--net", "--pid", "--mount-proc", "--kill-child",
            "sh", "-c", '"$@"; exit', "sh", *command]


def call(command, environment):
    with subprocess.Popen(command, env=environment, stdin=subprocess.DEVNULL, start_new_session=True) as process:
        try:
            return process.wait()
        finally:
            if process.poll() is None:  # unshare returns once its child's namespace is empty
                children = pathlib.Path(f"/proc/{process.pid}/task/{process.pid}/children").read_text("ascii").split()
                with contextlib.suppress(ProcessLookupError):
                    os.kill(int(children[0]) if children else process.pid, signal.SIGKILL)
                process.wait()


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter,
                                     epilog="example: make chaos DURATION=120 SEED=7 STORE=redis")
    parser.add_argument("build", type=pathlib.Path, help="the build directory; BUILD/chaos/ gets each store's latest history, and the logs of failed runs")
    parser.add_argument("--duration", type=int, default=300, metavar="SECONDS",
                        help="for all stores together (default 300); each store runs until it has met every fault")
    parser.add_argument("--seed", type=int, default=random.randrange(10 ** 6), help="repeats the schedule of faults (default: random)")
    parser.add_argument("--store", choices=STORES, help="only this store (default: one after the other)")
    parser.add_argument("--plant", choices=PLANTS, help="make a mistake, to see the run fail: " + ", ".join(map(" = ".join, PLANTS.items())))
    parser.add_argument("--beside", type=os.path.abspath, metavar="MODULE", help="the first gateway loads this nginx module, of version 0.5 or newer")
    options = parser.parse_args()
    if options.duration < 1:
        parser.error("--duration must be at least 1")
    if options.plant == "async" and options.store not in ("redis", "postgres"):
        parser.error("--plant async needs --store redis or --store postgres")
    if not pathlib.Path(os.environ.get("IDEM_MODULE", options.build / "nginx/ngx_http_idempotency_module.so")).exists():
        parser.error(f"the nginx module is not built in {options.build}: run make chaos")
    if not (options.build / "cli/idem").exists():
        parser.error(f"the command idem is not built in {options.build}: run make")
    if not shutil.which(os.environ.get("IDEM_NGINX", "nginx")):
        parser.error("nginx is not in PATH: run make chaos, or start this command with scripts/env")
    trial = subprocess.run(isolated("mount", "-t", "tmpfs", "tmpfs", "/dev/shm"), capture_output=True, text=True, check=False)
    if trial.returncode:
        print(NEEDS.format(trial.stderr.strip()), file=sys.stderr)
        return 2

    signal.signal(signal.SIGTERM, signal.default_int_handler)
    environment = {"IDEM_PORTS": "10000-29999", **os.environ, "IDEM_BUILD": str(options.build.resolve()), "IDEM_STORE": "memory",
                   "TMPDIR": "/dev/shm", "PYTHONPATH": str(HERE.parent / "e2e")}
    stores = [options.store] if options.store else STORES
    seconds = max(options.duration // len(stores), 1)
    failed = [store for store in stores if call(isolated(sys.executable, "-Bu", str(HERE / "experiment.py"), store, str(seconds),
                                                         str(options.seed), options.plant or "", options.beside or ""), environment)]
    for store in failed:
        print(f"FAILED over {store}. Repeat the schedule with: make chaos STORE={store} SEED={options.seed} DURATION={seconds}",
              *([f"PLANT={options.plant}"] if options.plant else []))
    if not failed:
        print(f"All promises held over {', '.join(stores)} (seed {options.seed}).")
    return 1 if failed else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        print("Interrupted: there is no verdict.", file=sys.stderr)
        sys.exit(130)
