"""A program that a worker starts, as Lua's os.execute() does, inherits nothing of a store."""
import contextlib
import os
import pathlib
import re

import pytest

from harness.client import request


def inheritable(pid):
    """The files that stay open when the process calls exec()."""
    files = []
    for link in pathlib.Path(f"/proc/{pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            flags = re.search(r"flags:\s+(\d+)", (link.parent.parent / "fdinfo" / link.name).read_text("ascii"))[1]
            if not int(flags, 8) & os.O_CLOEXEC:
                files.append(os.readlink(link))
    return files


@pytest.mark.each_store("ci")
@pytest.mark.sized_only
def test_a_worker_passes_on_no_file_of_its_store(guarded, key):
    gateway = guarded(workers=1)
    gateway.wait_until_idle()
    worker, = gateway.workers()
    for _ in ("before it has used the store", "and after"):
        assert not [name for name in inheritable(worker) if re.search(r"memfd:|\.mdb$|idem\.run$", name)]
        assert request(gateway, "/a", key).status == 200
