"""The report's advice for clients that send no keys."""
import pytest

from observer import start_user

user = pytest.fixture(start_user, name="user")


def test_the_report_advises_a_second_dry_run_if_whoami_may_name_the_sender_of_a_duplicate(user) -> None:
    def observe_double_clicks(route: str) -> str:
        user.write_file("caller whoami /me /id", "required off", route)
        with user.serve_file():
            for _ in range(2):
                user.post(None, body=route.encode())
        return " ".join(user.shell("idem report").split())

    first = observe_double_clicks("route POST /pay")
    assert "prevent nothing" not in first and "add contract=double-submit" in first and "observe again" in first
    (user.home / "idem.log").unlink()
    observe_double_clicks("route POST /pay contract=double-submit")
    assert '"idempotency":"replayed"' in (user.home / "idem.log").read_text()
