"""Runs parts of a test at the same time."""
import threading


def start_threads(functions):
    """Starts each function in a thread. Returns a function that waits up to a minute for each of them."""
    threads = [threading.Thread(target=function, daemon=True) for function in functions]
    for thread in threads:
        thread.start()

    def join():
        for thread in threads:
            thread.join(60)

    return join
