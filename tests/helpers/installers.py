"""Builds each helper as a package, and installs it beside its service.

An installer gets three directories: a copy of the helper, one for the package, and a copy of the service.
"""
import pathlib
import shutil
import subprocess
import zipfile

from harness.python_package import find_bare_python, find_python

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parents[1]
GO = ROOT / "scripts/go"
VERSION = "0.15.0"
JAR = f"idem-transaction-{VERSION}.jar"
TOMCAT = ("tomcat10-embed-core", "jakarta-annotation-api")
CLASSPATH = ":".join([".", JAR, *(f"/usr/share/java/{name}.jar" for name in ("postgresql", "HikariCP", "slf4j-api", *TOMCAT))])
PYTHON = "venv/bin/python"
QUICK_JVM = "JAVA_TOOL_OPTIONS=-XX:TieredStopAtLevel=1 -XX:+UseSerialGC"


def run(directory, *command):
    """The command may begin with NAME=VALUE."""
    done = subprocess.run(["env", *command], cwd=directory, capture_output=True, text=True, timeout=600, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


def python(helper, dist, service):
    pip = [find_bare_python(), "-m", "pip", "--disable-pip-version-check"]
    run(helper, *pip, "wheel", "-w", dist, ".")
    run(service, *pip, "install", "--no-index", "--find-links", dist, "--target", ".", f"idem-transaction=={VERSION}")
    assert (service / "idem_transaction/py.typed").exists()
    run(service, *pip, "install", "--no-deps", "--no-compile", "--only-binary=:all:", "--target", ".", "-r", HERE / "requirements.txt")
    (service / "venv").symlink_to(pathlib.Path(find_python("newest")).parents[1].resolve())


def node(helper, dist, service, libraries="--omit=dev"):
    run(helper, "npm", "pack", "--pack-destination", dist)
    run(service, "npm", "install", libraries, "--ignore-scripts", "--prefer-offline", "--no-audit",
        dist / f"idem-transaction-{VERSION}.tgz")


def node_all(helper, dist, service):
    node(helper, dist, service, "--include=dev")
    # Prisma would look for updates, and download a program that only migrations need.
    run(service, "CHECKPOINT_DISABLE=1", "PRISMA_SCHEMA_ENGINE_BINARY=/bin/false", "node_modules/.bin/prisma", "generate")


def java(helper, _dist, service):
    """The jar is compiled against the newest driver, and the service runs it with Debian's."""
    run(helper, QUICK_JVM, "mvn", "--batch-mode", "compile", "jar:jar")
    shutil.copy(helper / "target" / JAR, service)
    run(service, QUICK_JVM, "javac", "-cp", CLASSPATH, "Service.java", "Middleware.java", "Waits.java")


def go(helper, dist, service):
    versions = dist / "idem.invalid/idem/@v"
    versions.mkdir(parents=True)
    shutil.copy(helper / "go.mod", versions / f"v{VERSION}.mod")
    with zipfile.ZipFile(versions / f"v{VERSION}.zip", "w") as archive:
        for file in helper.iterdir():
            archive.write(file, f"idem.invalid/idem@v{VERSION}/{file.name}")
    # Go's index would remember the files of an earlier run in the same directory.
    run(service, f"GOPROXY=file://{dist}", "GOSUMDB=off", f"GOMODCACHE={dist}/cache", "GODEBUG=goindex=0", GO, "build", "-mod=mod",
        "-modcacherw", "-buildvcs=false")


def go_middleware(helper, dist, service):
    """Debian's libraries name versions that it does not have, so this build does without modules."""
    shutil.copytree(helper, dist / "src/idem.invalid/idem")
    run(service, "GO111MODULE=off", f"GOPATH={dist}:/usr/share/gocode", GO, "build", "-tags=nomsgpack", "-o", "service", "./middleware")


def php(helper, dist, service):
    composer = [f"COMPOSER_HOME={helper.parent}/home", "composer", "--no-interaction"]
    run(helper, *composer, "archive", "--format=zip", "--dir", dist)
    run(service, *composer, "install")


def install(installer, directory):
    """Returns the directory of the service. The helper's source is gone by then."""
    language = installer.__name__.partition("_")[0]
    helper = shutil.copytree(ROOT / "helpers" / language, directory / "helper")
    service = shutil.copytree(HERE / "services" / language, directory / "service")
    (directory / "dist").mkdir()
    installer(helper, directory / "dist", service)
    shutil.rmtree(helper)
    return service
