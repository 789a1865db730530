from rows import SEED


def pytest_terminal_summary(terminalreporter):
    terminalreporter.write_line(f"The matrix has run with IDEM_TEST_SEED={SEED}.")
