"""Real servers that stand before a gateway. Each keeps its files in the given directory."""
from .ports import free_port
from .tools import Server


def start_varnish(directory, upstream, receive=""):
    """receive: statements that run before those of the built-in vcl_recv."""
    port, path = free_port(), directory / "site.vcl"
    path.write_text(f'vcl 4.1; backend site {{ .host = "127.0.0.1"; .port = "{upstream}"; }} sub vcl_recv {{ {receive} }}')
    return Server(["varnishd", "-F", "-j", "none", "-T", "none", "-a", f"127.0.0.1:{port}", "-f", str(path), "-n", str(directory / "varnish"),
                   "-s", "malloc,16m", "-l", "2m", "-p", "thread_pool_min=10"], port)
