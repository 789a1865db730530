"""The files of each example of a form, by their paths. The form itself is at "/"."""
import functools
import json
import os
import pathlib
import re
import shutil
import subprocess
import tempfile

from backends import HERE, replace
from harness.gateway import BUILD, ROOT
from harness.manual import find_recipe, read
from network import EMPTY_PAGE

APPS = HERE / "apps"
PROJECT = {
    "app/page.tsx": (APPS / "react.tsx").read_text(),
    "app/layout.jsx": "export default function Layout({ children }) { return <html><body>{children}</body></html>; }",
    "index.html": EMPTY_PAGE + '<div id="root"></div><script type="module" src="main.jsx"></script>',
    "main.jsx": """import { StrictMode } from "react"; import { createRoot } from "react-dom/client"; import Page from "./app/page";
        createRoot(document.getElementById("root")).render(<StrictMode><Page /></StrictMode>);""",
    "next.config.mjs": 'export default { output: "export", distDir: "dist" };',
    "vite.config.mjs": 'export default { esbuild: { jsx: "automatic" } };',
    "tsconfig.json": '{"compilerOptions": {"strict": true, "jsx": "react-jsx", "module": "esnext", "moduleResolution": "bundler"}}',
}
# StrictMode acts only in React's build for development.
NODE_ENV = {"vite": "development", "next": "production"}


@functools.cache
def make_project():
    """Returns a temporary directory with the React form and all libraries. It lasts until the tests end."""
    directory = tempfile.TemporaryDirectory()
    home = pathlib.Path(directory.name)
    (home / "app").mkdir()
    for name, text in PROJECT.items():
        (home / name).write_text(text)
    for file in (*HERE.glob("package*.json"), f"{ROOT}/examples/form/OrderForm.tsx"):
        shutil.copy(file, home)
    subprocess.run(["npm", "ci", "--ignore-scripts", "--prefer-offline", "--no-audit"], cwd=home, check=True)
    shutil.copytree(f"{BUILD}/node/package", home / "node_modules/idem-middleware")
    return directory


def read_library(path):
    return pathlib.Path(make_project().name, "node_modules", path).read_text()


def build_react(bundler):
    """Next.js also checks the types, and renders the form on its server."""
    home = pathlib.Path(make_project().name)
    environment = {**os.environ, "NEXT_TELEMETRY_DISABLED": "1", "NODE_ENV": NODE_ENV[bundler]}
    subprocess.run([f"node_modules/.bin/{bundler}", "build"], cwd=home, env=environment, check=True)
    scripts = {f"/{path.relative_to(home / 'dist')}": path.read_text() for path in home.glob("dist/**/*.js")}
    files = {"/": (home / "dist/index.html").read_text(), **scripts}
    shutil.rmtree(home / "dist")
    return files


def build_hook_form(show_data):
    source = replace((APPS / "hook-form.jsx").read_text(), "SHOW_DATA;", show_data + ";")
    command = ["node_modules/.bin/esbuild", "--bundle", "--loader=jsx", "--jsx=automatic"]
    script = subprocess.check_output(command, cwd=make_project().name, input=source, text=True)
    return {"/": EMPTY_PAGE + '<div id="root"></div><script src="/form.js"></script>', "/form.js": script}


def copy_client():
    with tempfile.TemporaryDirectory() as directory:
        static = pathlib.Path(directory, "project/static")
        static.mkdir(parents=True)
        pathlib.Path(directory, "idem-clone").symlink_to(ROOT)
        subprocess.run(["sh", "-ec", find_recipe("sh", "copy-client")], cwd=static.parent, check=True)
        return (static / "idem-client.js").read_text()


def add_axios(files):
    """Gives the manual's form the request of its example for axios."""
    imports = {"imports": {"axios": "/axios.js", "idem-middleware/client.mjs": "/static/idem-client.js"}}
    (request,) = re.findall(r"savedRequest\(\{.*?^\}\)", files["/static/order.js"], re.M | re.S)
    return {**files, "/": replace(files["/"], "<script", f'<script type="importmap">{json.dumps(imports)}</script><script'),
            "/static/order.js": 'import { savedOrder } from "./axios.js";' + replace(files["/static/order.js"], request, "savedOrder(7)"),
            "/static/axios.js": read("examples/form/axios.js"), "/static/api.js": (APPS / "api.mjs").read_text(),
            "/axios.js": read_library("axios/dist/esm/axios.js")}


@functools.cache
def find_files(page):
    if page == "shop":
        return {}
    if page == "manual":
        return {"/": EMPTY_PAGE + read("examples/form/order.html"),
                "/static/order.js": read("examples/form/order.js"), "/static/idem-client.js": copy_client()}
    if page == "axios":
        return add_axios(find_files("manual"))
    if page == "vue":
        return {"/": EMPTY_PAGE + (APPS / "vue.html").read_text(), "/vue.js": read_library("vue/dist/vue.esm-browser.prod.js")}
    return build_react(page)
