"""Plays the events in each setup, and judges the counts."""
import collections
import concurrent.futures

from events import DEPLOYMENTS, GRACEFUL, ROWS, STOP_START
from scene import ASKING, NO_PROBE, PLAIN, RECIPES, SET_UP, Scene

SETUPS = {"`late 0`": {**PLAIN, "gateway": PLAIN["gateway"] + " --late 0"}, "defaults": PLAIN, "recipes": RECIPES,
          "`idem setup`": SET_UP, "`idem setup` without its probe": NO_PROBE, "`idem setup` and `ask=`": ASKING}


def play(texts, event, *arguments):
    with Scene(texts, keep_sockets=texts is RECIPES) as scene:
        return event(scene, *arguments).audit() + collections.Counter(f"warning {code}" for code in scene.list_warnings())


def total(rows):
    """A row has a Counter for each setup."""
    return [sum(column, collections.Counter()) for column in zip(*rows)]


def show(*cells):
    print("|", " | ".join(cells), "|", flush=True)


def show_doubts(title, row):
    show(title, *(f"{counts['doubts']} ({counts['unreached']})" if counts["doubts"] else "0" for counts in row))


def measure(names):
    """Prints each row when it is ready. The setups run side by side, so a busy machine affects them alike."""
    rows = {}
    print("Keys in doubt, and in brackets those that never reached a handler:\n")
    show("event", *SETUPS)
    print("|---" * (1 + len(SETUPS)) + "|")
    with concurrent.futures.ThreadPoolExecutor(len(SETUPS)) as threads:
        for name in names:
            title, events = ROWS[name]
            rows[name] = total(list(threads.map(lambda texts: play(texts, *event), SETUPS.values())) for event in events)
            show_doubts(title, rows[name])
    show_doubts("**all events**", total(rows.values()))
    for title, count in (("keys sent", "keys"), ("keys executed twice", "twice")):
        show(title, *(f"{counts[count]:,}" for counts in total(rows.values())))
    return rows


def targets(rows):
    """Yields whether each target was met, and its figures. Events that cause no doubt in the first setup prove nothing."""
    twice = [name for name, row in rows.items() if any(counts["twice"] for counts in row)]
    yield not twice, "No key is executed twice" + (f": it happened in {', '.join(twice)}." if twice else ".")
    warnings = sorted({name for counts in total(rows.values()) for name in counts if name.startswith("warning")})
    yield not warnings, "No gateway reports a mistake in its setup" + (f": {', '.join(warnings)}." if warnings else ".")
    changed = [name for name, row in rows.items() if any(counts["changed"] for counts in row)]
    yield not changed, "No response of a working API changes" + (f": it happened in {', '.join(changed)}." if changed else ".")
    for name in (name for name in STOP_START if name in rows):
        *_, after, before, _ = (counts["doubts"] for counts in rows[name])
        yield before > 0 and after * 100 <= 7 * before, f"The probe leaves at most 7% of the doubts in the row {name}: {after} of {before}."
    if "late" in rows:
        before, *after = (counts["doubts"] for counts in rows["late"])
        yield before > 0 and not any(after), f"No late response is lost: {sum(after)}, against {before} with late 0."
    if deployments := [rows[name] for name in DEPLOYMENTS if name in rows]:
        _, before, _, after, *_ = (counts["doubts"] for counts in total(deployments))
        yield before > 0 and after * 100 <= 3 * before, f"The file of idem setup leaves at most 3% of the defaults' doubts in deployments: {after} of {before}."
    blocked = total(rows.values())[-1]["doubts"]
    yield not blocked, f"With ask=, no customer stays blocked: {blocked}."
    if graceful := [rows[name] for name in GRACEFUL if name in rows]:
        before, _, after, *_ = (counts["doubts"] for counts in total(graceful))
        yield before > 0 and after * 100 <= before, f"With the recipes, graceful restarts and overload leave at most 1% of the doubts: {after} of {before}."
