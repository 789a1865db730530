"""Commits built packages to a git repository of their own."""

import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

from .files import ROOT, Files, read_version, write_all
from .programs import attempt


def describe_source() -> str:
    commit = attempt("git", "--git-dir=.git", "describe", "--always", "--dirty", cwd=ROOT).stdout.decode().strip()
    return f"Idem {read_version()}, built from {commit or 'its source tarball'}"


def check_git() -> None:
    if not shutil.which("git"):
        sys.exit("idem: packing a repository needs git. Install it.")


class Repository:
    """A bare repository, which is made if it is missing. The user's settings for git do not apply to it."""

    def __init__(self, path: pathlib.Path) -> None:
        check_git()
        self.path = path.resolve()
        self.path.mkdir(parents=True, exist_ok=True)
        if not any(self.path.iterdir()):
            self.git("init", "--quiet", "--bare")
        if self.git("config", "--default=false", "--get", "core.bare") != b"true\n":
            sys.exit(f'idem: {path} is no bare repository. Name a new folder, or one from "git clone --bare".')
        # In a cloned repository, HEAD is the remote's default branch, which may not be main.
        self.git("symbolic-ref", "HEAD", "refs/heads/main")

    def git(self, *words: str, **variables: str) -> bytes:
        environment = {"PATH": os.environ["PATH"], "GIT_CONFIG_NOSYSTEM": "1", "GIT_DIR": str(self.path), **variables}
        done = subprocess.run(["git", *words], cwd=self.path, env=environment, stdout=subprocess.PIPE, check=False)
        if done.returncode != 0:
            sys.exit(f'idem: "git {words[0]}" failed in {self.path}.')
        return done.stdout

    def commit(self, files: Files, message: str, time_s: int) -> None:
        """Adds a commit to main, unless nothing has changed. The commit replaces each top-level folder that occurs in
        "files", and keeps everything else.
        """
        with tempfile.TemporaryDirectory() as work:
            variables = {"GIT_WORK_TREE": f"{work}/tree", "GIT_INDEX_FILE": f"{work}/index"}
            for role in "AUTHOR", "COMMITTER":
                variables |= {f"GIT_{role}_NAME": "Idem", f"GIT_{role}_EMAIL": "", f"GIT_{role}_DATE": f"{time_s} +0000"}
            write_all(pathlib.Path(work, "tree"), files)
            self.git("reset", "--quiet", **variables)
            self.git("add", "--all", "--force", "--", *{name.partition("/")[0] for name in files}, **variables)
            if self.git("diff", "--cached", "--name-only", **variables):
                self.git("commit", "--quiet", f"--message={message}", **variables)
