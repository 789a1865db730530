"""Works out what to build before parts of the tests run. It asks Meson, so a new part or program needs no entry here."""
import json
import os
import pathlib
import re
import subprocess
from collections.abc import Sequence

from parts import MESON, PACKAGED_MODULE, Command, Step, Tiers, list_tools

NODE_FILES = "node-files"
# After `make ci`, the tests in these folders install or pack the whole build.
INSTALLING = ("tests/installed", "tests/released")


class Targets:
    """The targets of a configured build directory, by their names in Ninja."""

    def __init__(self, build: pathlib.Path) -> None:
        self.build = build
        targets = json.loads((build / "meson-info/intro-targets.json").read_bytes())
        names = {target["id"]: os.path.relpath(target["filename"][0], build) for target in targets}
        self.known = set(names.values())
        self.of_test: dict[str, set[str]] = {}
        for test in json.loads((build / "meson-info/intro-tests.json").read_bytes()):
            self.of_test.setdefault(test["name"], set()).update(names[each] for each in test["depends"])
        product = {names[target["id"]] for target in targets if target["installed"]}
        programs = {names[target["id"]] for target in targets if target["build_by_default"] and target["type"] != "static library"}
        examples_and_tools = {name for name in programs.difference(*self.of_test.values()) if not name.startswith("bench/")}
        self.of_scenarios = (product | examples_and_tools) - {PACKAGED_MODULE}

    def find_programs(self, arguments: Sequence[str]) -> set[str]:
        """Returns the programs of the tests that `meson test` selects."""
        listed = subprocess.check_output([MESON, "test", "--no-rebuild", "--list", "-C", *arguments], text=True)
        # Each line ends with a test's name. What comes before it depends on Meson's version.
        return {program for name, programs in self.of_test.items() if re.search(rf"(^|/ |:){re.escape(name)}$", listed, re.M)
                for program in programs}

    def find(self, step: Step, tiers: Tiers) -> set[str]:
        """Other build directories are left to the step's setting, and the commands in scripts/ make their own."""
        if step.kind == "meson":
            return self.find_programs(step.arguments) if step.arguments[0] == str(self.build) else set()
        if any(argument.startswith("scripts/") for argument in step.arguments):
            return set()
        named = {value.removeprefix(f"{self.build}/") for value in step.setting.environment.values()}
        targets = self.of_scenarios | (named & self.known)
        if step in list_tools(str(self.build)):
            tiers = ["release"]
        if step.kind == "pytest" and set(tiers) - {"test"}:
            targets.add(NODE_FILES)
        if set(tiers) - {"test", "ci"} and any(argument.startswith(INSTALLING) for argument in step.arguments):
            targets.add("all")
        return targets


def plan_build(build: pathlib.Path, tiers: Tiers, steps: Sequence[Step]) -> list[Command]:
    """Returns the commands that build what the steps need."""
    known = Targets(build)
    targets = sorted({target for step in steps for target in known.find(step, tiers)})
    commands: list[Command] = [("scripts/build.py", str(build), *targets)] if targets else []
    if NODE_FILES in targets:
        commands += [("node/pack", str(build)), ("python/pack", str(build)), ("go/pack.py", str(build), "--no-archives")]
    return commands
