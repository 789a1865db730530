"""The unit of systemd that is installed."""
import re


def test_the_unit_starts_the_program_that_was_installed_with_it(installed):
    unit, = installed.root.glob("**/share/idem/idem.service")
    program = re.search(r"^ExecStart=/(\S+) serve ", unit.read_text(encoding="utf-8"), re.M).group(1)
    assert (installed.root / program).is_file()
