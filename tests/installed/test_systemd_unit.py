"""The unit of systemd that is installed."""
import configparser
import re

from harness.manual import read


def test_the_unit_starts_the_program_that_was_installed_with_it(installed):
    unit, = installed.root.glob("**/share/idem/idem.service")
    program = re.search(r"^ExecStart=/(\S+) serve ", unit.read_text(encoding="utf-8"), re.M).group(1)
    assert (installed.root / program).is_file()


def test_the_service_waits_for_a_late_dependency_without_looping_fast():
    """A late issuer gives the exit code 1, and a late file 2, as a wrong configuration does."""
    unit = configparser.ConfigParser(strict=False, interpolation=None)
    unit.read_string(read("packaging/idem.service"))
    service = unit["Service"]
    assert unit["Unit"].get("StartLimitIntervalSec") == "0"
    assert service["Restart"] == "on-failure" and "RestartPreventExitStatus" not in service
    assert int(service["RestartSec"]) >= 5
