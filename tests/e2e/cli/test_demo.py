"""The demo tells the truth: it ends well only if the balances were right."""
import contextlib
import json
import os
import pty
import re
import select
import shlex
import shutil
import signal
import subprocess
import time
import urllib.request

import pytest

from harness.browser import Browser
from harness.firefox import Firefox
from harness.gateway import BUILD, ROOT


def story(build=BUILD, **environment):
    return subprocess.run([os.path.join(ROOT, "examples", "demo", "story"), build], capture_output=True, text=True, check=False,
                          env=dict(os.environ, **environment), stdin=subprocess.DEVNULL, timeout=60)


@pytest.mark.release
def test_without_idem_8000_are_left_and_behind_it_9000():
    run = story()
    assert run.returncode == 0, run.stdout + run.stderr
    assert "The account has 8000: charged twice." in run.stdout
    assert "The account has 9000." in run.stdout and "Idempotent-Replayed: true" in run.stdout
    assert "outcome-unknown" in run.stdout
    end = run.stdout.partition("4. Check any API")[2]
    assert re.search(r"Without Idem: 3 passed, 6 failed \(retry, .*race", end) and "Behind Idem:  9 passed, 0 failed\n" in end
    assert end.count("\n") < 15 and "charged once" in end
    program, command, _ = shlex.split(end.splitlines()[-1])
    assert command == "setup" and "five questions" in subprocess.check_output([program, command, "--help"], text=True)


@pytest.mark.sweep
def test_a_wrong_verdict_fails_the_story_and_is_shown_in_full(tmp_path):
    for name in ("examples", "nginx"):
        (tmp_path / name).symlink_to(os.path.join(BUILD, name))
    (tmp_path / "cli").mkdir()
    (tmp_path / "cli/idem").write_text("#!/bin/sh\necho 'failed retry it was executed again'\nexit 1\n")
    (tmp_path / "cli/idem").chmod(0o755)
    run = story(tmp_path)
    assert run.returncode == 1 and "it was executed again" in run.stderr and "Result" not in run.stdout


@pytest.mark.sweep
def test_the_story_fails_without_its_hero():
    run = story(DEMO_GUARD="off")
    assert run.returncode == 1 and "not what they should be" in run.stderr


@pytest.mark.sweep
def test_over_redis_it_tells_the_same():
    run = story(DEMO_STORE="redis")
    assert run.returncode == 0 and "The account has 9000." in run.stdout, run.stdout + run.stderr


def test_a_store_that_the_demo_does_not_have_is_refused():
    run = story(DEMO_STORE="paper")
    assert run.returncode == 2 and "the demo has lmdb and redis" in run.stderr


def test_make_hands_the_store_on():
    for words, told in (((), "DEMO_STORE=lmdb examples/demo/story"), (("STORE=redis",), "DEMO_STORE=redis examples/demo/story")):
        run = subprocess.run(["make", "-n", "-C", ROOT, "demo", *words], capture_output=True, text=True, check=True)
        assert told in run.stdout


def read_until_gone(terminal, within):
    """Whether all who write to the terminal have gone."""
    deadline = time.monotonic() + within
    with contextlib.suppress(OSError):  # it is gone with them
        while select.select([terminal], [], [], max(0, deadline - time.monotonic()))[0]:
            if not os.read(terminal, 65536):
                return True
        return False
    return True


@contextlib.contextmanager
def on_a_terminal(*command, ends=130):
    """A story that somebody watches goes on until Ctrl-C: what it said until then, without colours.

    Whoever runs the tests in the background may have Ctrl-C ignored; a terminal's programs begin without that. And a make
    that runs them hands on its own words."""
    ours, its = pty.openpty()
    environment = {name: value for name, value in os.environ.items() if name not in ("MAKEFLAGS", "MFLAGS", "MAKELEVEL")}
    with subprocess.Popen(command or [os.path.join(ROOT, "examples", "demo", "story"), BUILD], stdin=its, stdout=its, stderr=its,
                          start_new_session=True, env=environment,
                          preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL)) as process:
        os.close(its)
        said = b""
        try:
            while b"to stop the demo." not in said:
                said += os.read(ours, 65536)
            yield re.sub(r"\x1b\[\d*m", "", said.decode()).replace("\r", "")
        finally:
            os.killpg(process.pid, signal.SIGINT)
            ended = read_until_gone(ours, 30)
            if not ended:
                os.killpg(process.pid, signal.SIGKILL)
            os.close(ours)
    assert ended, "it did not end at Ctrl-C"
    assert process.returncode == ends


def run(line):
    return subprocess.run(shlex.split(line), capture_output=True, text=True, check=True, timeout=30).stdout


@pytest.mark.release
@pytest.mark.parametrize("kind", [Browser, pytest.param(Firefox, marks=pytest.mark.release)])
def test_its_page_shows_each_attempt_and_the_real_balance(kind):
    def pay(panel, balance, verdict):
        page.click("#pay")
        page.wait("!document.getElementById('controls').disabled", 60)
        assert (page.text(f"{panel} .balance"), page.text(f"{panel} .verdict")) == (str(balance), f"You were charged {verdict}.")
        asked = page.value("performance.getEntriesByType('resource').findLast(each => each.name.includes('/account')).name")
        with urllib.request.urlopen(asked) as account:
            assert json.load(account)["balance"] == balance
        return re.findall(r"201 (ch_\w+)", page.text(f"{panel} ol"))

    with contextlib.closing(kind()) as page:
        with on_a_terminal() as said:
            url = said.splitlines()[-2].split()[-1]
            page.open(url)
            assert len(set(pay("#without", 8000, "twice"))) == 2
            page.click("#idem")
            first, second = pay("#with", 9000, "once")
            assert first == second and "Idem replayed" in page.text("#with li + li")
            page.click("#lose")
            page.click("#idem")
            assert len(pay("#without", 9000, "once")) == 1
            if kind is Browser:
                page.look(320)
                assert page.value("document.documentElement.scrollWidth") == 320 and page.complaints == []
        page.click("#pay")
        page.wait("document.body.innerText.includes('still running?')", 60)
        assert "TypeError" not in page.text("body")


@pytest.mark.release
def test_two_visitors_who_pay_at_once_are_each_charged_once(browser):
    with on_a_terminal() as said:
        url = said.splitlines()[-2].split()[-1]
        browser.open(url)
        # The first visitor's payment waits until the second visitor has paid.
        browser.value("""{
            const realFetch = fetch, other = Promise.withResolvers();
            window.fetch = async (url, init) => {
                if (url.includes("/charges")) {
                    window.goOn = other.resolve;
                    await other.promise;
                }
                return realFetch(url, init);
            };
        }; 0""")

        def pay():
            browser.click("#idem")
            browser.click("#pay")

        def read_verdict():
            browser.wait("!document.getElementById('controls').disabled", 60)
            return browser.text("#with .verdict"), browser.text("#with .balance")

        pay()
        browser.wait("window.goOn", 60)
        with browser.other_tab():
            browser.open(url)
            pay()
            assert read_verdict() == ("You were charged once.", "9000")
        browser.value("void goOn()")
        assert read_verdict() == ("You were charged once.", "9000")


@pytest.mark.sweep
def test_what_it_tells_a_newcomer_to_try_works():
    with on_a_terminal() as said:
        assert "/idem setup " in said.splitlines()[-4]
        charge, listed, got = (re.search(rf"^  ({what}.*)$", said, re.M).group(1) for what in
                               (r"curl -i \S+/charges -H", r"\S+/idem list", r"\S+/idem get"))
        assert "201 Created" in run(charge) and "Idempotent-Replayed: true" in run(charge)
        assert "POST /charges" in run(listed) and "in_doubt" in run(listed)
        assert "state    done" in run(got) and "label    POST /charges" in run(got)
        url = re.search(r"Status page: (\S+)", said).group(1)
        with urllib.request.urlopen(url) as page:
            assert page.headers["Content-Type"].startswith("text/html")
        with urllib.request.urlopen(url + "json") as answer:
            status = json.load(answer)
        store, = status["stores"]
        assert store["up"] and store["keys"]["in_doubt"] == 1 and store["keys"]["done"] >= 2
        assert [each["label"] for each in store["keys"]["list"]] == ["POST /charges"]


@pytest.mark.sweep
def test_a_newcomer_sees_an_outage_and_its_end(tmp_path):
    """From a fresh clone: of what was built here there is nothing."""
    clone = tmp_path / "idem"
    shutil.copytree(ROOT, clone, ignore=shutil.ignore_patterns(".git", "build", "build-*", "__pycache__"))
    browser = Browser()
    try:
        with on_a_terminal("make", "-C", str(clone), "demo", "STORE=redis", ends=-signal.SIGINT) as said:
            charge, listed, got, stop, start = (re.search(rf"^  ({what}.*)$", said, re.M).group(1) for what in (
                r"curl -i \S+/charges -H", r"\S+/idem list", r"\S+/idem get", r"\S+/redis-cli", r"\S+/redis-server"))
            browser.open(re.search(r"Status page: (\S+)", said).group(1))
            browser.wait("document.querySelector('#stores .badge.good')")
            assert "201 Created" in run(charge)
            assert "POST /charges" in run(listed) and "state    done" in run(got)
            run(stop)
            browser.wait("document.getElementById('state').className === 'bad'")
            browser.wait("document.querySelector('#stores .badge.bad')")
            assert "Requests are refused: the store is down" in browser.text("#state")
            refused = run(charge)
            assert "503 Service" in refused and "store-unavailable" in refused
            run(start)
            browser.wait("document.querySelector('#stores .badge.good')")
            browser.wait("document.getElementById('state').className === 'doubt'")  # the story has left one
            assert "Idempotent-Replayed: true" in run(charge) and "state    done" in run(got)
    finally:
        browser.close()


@pytest.mark.sweep
def test_the_store_of_the_first_demo_cannot_be_stopped_and_that_is_said():
    with on_a_terminal() as said:
        assert 'To see a store outage, run "make demo STORE=redis"' in said
