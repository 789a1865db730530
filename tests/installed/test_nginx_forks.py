"""Forks of nginx use its version numbers for other features. These tests make a fork of the headers of this build."""
import os
import re
import shutil

import pytest

from chroot import run
from prefix import BUILD, CC, ROOT

HEADERS = BUILD / "nginx/headers"
FILTER = "ngx_http_top_early_hints_filter"
PROGRAM = """
#include "compat.h"
void hook(ngx_http_output_header_filter_pt *next) { ngx_http_idempotency_filter_early_hints(NULL, next); }
"""


def rewrite(file, pattern, replacement):
    file.write_text(re.sub(pattern, replacement, file.read_text()))


@pytest.mark.parametrize("number, has_filter", [(1029007, False), (1022001, True)])
def test_the_module_uses_what_a_fork_has_whatever_its_number(tmp_path, number, has_filter):
    source = shutil.copytree(HEADERS / "src", tmp_path / "src", ignore=shutil.ignore_patterns("*.c", "win32"))
    rewrite(source / "core/nginx.h", r"(define nginx_version) .*", rf"\1 {number}")
    rewrite(source / "http/ngx_http.h", rf".*{FILTER};", "")
    if has_filter:
        rewrite(source / "http/ngx_http.h", r"(.*)ngx_http_top_header_filter;", rf"\g<0>\n\1{FILTER};")
    (tmp_path / "ngx_http_idempotency_features.h").write_text(run(ROOT / "nginx/features.sh", tmp_path))
    (tmp_path / "hook.c").write_text(PROGRAM)
    directories = [tmp_path, *source.glob("**/"), HEADERS / "objs", ROOT / "nginx/base"]
    run(*CC.split(), "-std=gnu23", *(f"-I{directory}" for directory in directories), "-c", "-o", tmp_path / "hook.o", tmp_path / "hook.c")
    assert (FILTER in run("nm", tmp_path / "hook.o")) == has_filter


@pytest.mark.parametrize("built_for", ["nginx", "freenginx"])
@pytest.mark.parametrize("installed_one", ["nginx", "freenginx"])
def test_make_warns_of_a_fork_with_the_same_number(tmp_path, built_for, installed_one):
    names = {"nginx": '#define NGINX_VER          "nginx/" NGINX_VERSION',
             "freenginx": '#define NGINX_NAME         "freenginx"\n#define NGINX_VER          NGINX_NAME "/" NGINX_VERSION'}
    header = tmp_path / "nginx/headers/src/core/nginx.h"
    header.parent.mkdir(parents=True)
    header.write_text(f'#define NGINX_VERSION      "1.29.7"\n{names[built_for]}\n')
    program = tmp_path / "bin/nginx"
    program.parent.mkdir()
    program.write_text(f"#!/bin/sh\necho nginx version: {installed_one}/1.29.7 >&2\n")
    program.chmod(0o755)
    said = run("env", f"PATH={program.parent}:{os.environ['PATH']}", "sh", "-c", '"$0" "$1" 2>&1', ROOT / "scripts/check-nginx", tmp_path)
    assert said == "" if built_for == installed_one else f"The module is for {built_for} 1.29.7" in said
