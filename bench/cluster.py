"""What a first request costs all nodes of a Redis cluster together, by the number of nodes."""
import contextlib
import re
import tempfile

from load import Round, alternating, check_recorded, per_request, ratio, table
from servers import Redis, cpu_seconds, free_port, wait_for
from stores import STORES, Servers

SLOTS, SECONDS = 16384, 2
CONNECTIONS = STORES["redis"][1]


class Cluster:
    """Masters without replicas, and a gateway that uses them."""

    def __init__(self, stack: contextlib.ExitStack, module: str, size: int) -> None:
        self.nodes: list[Redis] = []
        self.rounds: list[Round] = []
        for n in range(size):
            port, bus = str(free_port()), str(free_port())
            node = Redis(stack.enter_context(tempfile.TemporaryDirectory(prefix="idem-bench.")), options=[
                "--bind", "127.0.0.1", "--port", port, "--cluster-enabled", "yes", "--cluster-port", bus,
                "--cluster-announce-ip", "127.0.0.1"])
            stack.callback(node.stop)
            node.ask("CLUSTER", "ADDSLOTSRANGE", n * SLOTS // size, (n + 1) * SLOTS // size - 1)
            for other in self.nodes:
                other.ask("CLUSTER", "MEET", "127.0.0.1", port, bus)
            self.nodes.append(node)
        wait_for("the cluster", lambda: all("cluster_state:ok" in node.ask("CLUSTER", "INFO") for node in self.nodes))
        self.gateway = stack.enter_context(Servers(module, f"redis+cluster://127.0.0.1:{port}"))
        self.gateway.warm_up("first", CONNECTIONS)

    def cpu_seconds(self) -> float:
        return sum(cpu_seconds(node.process.pid) for node in self.nodes)

    def add_round(self) -> None:
        before = self.cpu_seconds()
        self.rounds.append(self.gateway.measure("first", CONNECTIONS, SECONDS))
        self.rounds[-1].store_cpu = self.cpu_seconds() - before

    def count_notifications(self) -> int:
        return sum(int(count) for node in self.nodes for count in re.findall(r"messages_publish_sent:(\d+)", node.ask("CLUSTER", "INFO")))


def cluster_table(module: str, rounds: int) -> str:
    with contextlib.ExitStack() as stack:
        clusters = [Cluster(stack, module, size) for size in (1, 3, 12)]
        for cluster in alternating(clusters, rounds):
            cluster.add_round()
        rows = []
        for cluster in clusters:
            check_recorded(cluster.gateway.urls, cluster.gateway.first_requests)
            against_one = ratio(cluster.rounds, clusters[0].rounds, of=lambda each: each.store_cpu / each.requests)
            rows.append([str(len(cluster.nodes)), per_request(cluster.rounds, lambda each: each.store_cpu),
                         "1" if cluster is clusters[0] else against_one, f"{cluster.count_notifications():,}"])
    return table(["nodes", "all nodes' CPU per first request", "against one node", "notifications between nodes"], rows)
