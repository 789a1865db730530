"""idem serve tests each configuration before nginx runs it, and both runs find the module's warnings."""
import signal

import pytest

from harness.served import Served
from harness.wait import wait_until

pytestmark = pytest.mark.disk_only


def serve(directory, tally, more=""):
    (directory / "idem.conf").write_text(f"upstream http://127.0.0.1:{tally.port}\nscope $host$http_a required\n{more}")
    return Served(directory, "--config", str(directory / "idem.conf"), scope=None)


def test_a_start_and_a_reload_each_warn_once_with_the_users_line(tmp_path, tally):
    with serve(tmp_path, tally) as served:
        assert served.said().count("[scope-never-empty]") == 1
        served.process.send_signal(signal.SIGHUP)
        wait_until(lambda: served.said().count("start worker processes") == 2)
        warnings = [line for line in served.said().splitlines() if "[scope-never-empty]" in line]
        assert len(warnings) == 2 and all("idem.conf" in line for line in warnings)


def test_an_error_log_in_a_file_still_gets_the_warnings_of_a_reload(tmp_path, tally):
    log = tmp_path / "own.log"
    with serve(tmp_path, tally, f"set main error_log={log} notice\n") as served:
        served.process.send_signal(signal.SIGHUP)
        wait_until(lambda: "[scope-never-empty]" in log.read_text())
