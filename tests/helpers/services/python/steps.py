"""Runs the steps of ?then=, which test_rollbacks.py describes."""
import contextlib


def take_steps(steps, sql, **calls):
    for step in steps.split("|") if steps else ():
        if step.endswith("()"):
            calls[step[:-2]]()
        elif step.startswith("try "):
            with contextlib.suppress(Exception):
                sql(step[4:])
        else:
            sql(step)
