"""Kafka, RabbitMQ and moto's mock of SQS, each on loopback, behind the same methods.

create() makes the queue that the other methods use, and returns the variables by which a consumer finds it.
count_open() counts the messages that are neither acknowledged nor dead.
"""
import contextlib
import http.client
import importlib
import itertools
import json
import os
import pathlib
import re
import site
import socket
import subprocess

from harness.gateway import BUILD, ROOT
from harness.ports import free_port, free_ports
from harness.python_package import install
from harness.wait import wait_until

LIMIT = 4  # of deliveries
PATIENCE = 240


def find_libraries():
    return pathlib.Path(install(f"{BUILD}/python-tests/consumers", "tests/consumers/requirements.txt")).resolve()


def import_client(name):
    site.addsitedir(str(next(find_libraries().glob("lib/*/site-packages"))))
    return importlib.import_module(name)


def fetch(name):
    directory = pathlib.Path(BUILD, "servers", name).resolve()
    subprocess.run(["flock", f"{BUILD}/{name}.lock", "scripts/server", name, directory], cwd=ROOT, check=True)
    return directory


def call(port, *request):
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE)) as connection:
        connection.request(*request)
        response = connection.getresponse()
        body = response.read().decode()
    assert response.status == 200, body
    return body


class Broker(contextlib.ExitStack):
    def __init__(self, directory):
        super().__init__()
        self.directory, self.port, self.name = directory, free_port(), None

    def serve(self, port, command, environment=None):
        log = self.directory / f"{port}.log"
        with log.open("w") as out:
            process = self.enter_context(subprocess.Popen(["setpriv", "--pdeathsig", "KILL", *command], cwd=self.directory, env=environment,
                                                          stdin=subprocess.DEVNULL, stdout=out, stderr=out))
        self.callback(process.kill)

        def is_listening():
            assert process.poll() is None, log.read_text()
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", port)) == 0

        wait_until(is_listening, PATIENCE, f"the start of {command[0]}")


class Kafka(Broker):
    PARTITIONS = 4

    def start(self):
        address, controller = f"127.0.0.1:{self.port}", f"127.0.0.1:{free_port()}"
        settings = self.directory / "server.properties"
        settings.write_text(f"""
            process.roles=broker,controller
            node.id=1
            controller.quorum.voters=1@{controller}
            controller.listener.names=CONTROLLER
            listeners=PLAINTEXT://{address},CONTROLLER://{controller}
            log.dirs={self.directory}/data
            log.cleaner.dedupe.buffer.size=2000000
            auto.create.topics.enable=false
            offsets.topic.num.partitions=1
            offsets.topic.replication.factor=1
            group.initial.rebalance.delay.ms=0
            """)
        java = ["java", "-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", f"{fetch('kafka-4')}/libs/*"]
        subprocess.run([*java, "kafka.tools.StorageTool", "format", "--cluster-id", "aWRlbS10ZXN0cy1rYWZrYQ", "--config", settings], check=True)
        self.serve(self.port, [*java, "kafka.Kafka", settings])
        self._kafka = import_client("kafka")
        self._admin, self._producer, self._reader = (
            self.enter_context(contextlib.closing(make(bootstrap_servers=address, bootstrap_timeout_ms=60_000)))
            for make in (self._kafka.KafkaAdminClient, self._kafka.KafkaProducer, self._kafka.KafkaConsumer))

    def create(self, name):
        self.name, self._count = name, 0
        self._admin.create_topics({name: {"num_partitions": self.PARTITIONS}, f"{name}-dead": {"num_partitions": 1}}, wait_for_metadata=True)
        self._dead = self._kafka.TopicPartition(f"{name}-dead", 0)
        self._reader.assign([self._dead])
        self._reader.seek(self._dead, 0)
        return {"KAFKA_BROKERS": f"127.0.0.1:{self.port}", "TOPIC": name}

    def publish(self, bodies):
        """Neighbours go to different partitions, so that they can run side by side."""
        partitions = itertools.cycle(range(self.PARTITIONS))
        for sent in [self._producer.send(self.name, body.encode(), partition=next(partitions)) for body in bodies]:
            sent.get(PATIENCE)
        self._count += len(bodies)

    def count_open(self):
        errors = self._kafka.errors
        try:
            (offsets,) = self._admin.list_group_offsets(f"settle-{self.name}").values()
        except (errors.CoordinatorNotAvailableError, errors.CoordinatorLoadInProgressError, errors.NotCoordinatorError):
            return self._count  # A new broker is still creating its topic for offsets.
        return self._count - sum(each.offset for each in offsets.values())

    def take_dead(self):
        count = self._reader.end_offsets([self._dead])[self._dead] - self._reader.position(self._dead)
        return [next(self._reader).value.decode() for _ in range(count)]


class RabbitMq(Broker):
    def start(self):
        home = fetch("rabbitmq-4")
        self._metrics, mapper, node, tool = free_ports(4)
        (self.directory / "plugins").write_text("[rabbitmq_prometheus].")
        (self.directory / "rabbitmq.conf").write_text(
            f"listeners.tcp.1 = 127.0.0.1:{self.port}\nprometheus.tcp.ip = 127.0.0.1\nprometheus.tcp.port = {self._metrics}\n")
        self._environment = {
            "PATH": f"{home}/lib/rabbitmq/sbin:{home}/bin:{os.environ['PATH']}",
            "HOME": str(self.directory),
            "LANG": "C.UTF-8",
            "ERL_EPMD_ADDRESS": "127.0.0.1",
            "ERL_EPMD_PORT": str(mapper),
            "ERL_FLAGS": "+S 1 +sbwt none +sbwtdcpu none +sbwtdio none -start_epmd false -kernel inet_dist_use_interface {127,0,0,1}",
            "RABBITMQ_NODENAME": "idem@localhost",
            "RABBITMQ_DIST_PORT": str(node),
            "RABBITMQ_CTL_DIST_PORT_MIN": str(tool),
            "RABBITMQ_CTL_DIST_PORT_MAX": str(tool),
            "RABBITMQ_CONFIG_FILE": f"{self.directory}/rabbitmq.conf",
            "RABBITMQ_ENABLED_PLUGINS_FILE": f"{self.directory}/plugins",
            "RABBITMQ_MNESIA_BASE": f"{self.directory}/data",
            "RABBITMQ_LOG_BASE": str(self.directory),
            "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS": "-rabbit quorum_tick_interval 500",  # The metrics are as old as this.
            "RUNNING_UNDER_SYSTEMD": "true"}  # The script then becomes the server, instead of its parent.
        self.serve(mapper, ["epmd"], self._environment)
        self.serve(self.port, ["rabbitmq-server"], self._environment)
        self._pika = import_client("pika")

    @contextlib.contextmanager
    def _open_channel(self):
        with self._pika.BlockingConnection(self._pika.ConnectionParameters("127.0.0.1", self.port)) as connection:
            yield connection.channel()

    def create(self, name):
        """RabbitMQ refuses the example if it declares its queues in another way."""
        self.name = name
        with self._open_channel() as channel:
            channel.queue_declare(f"{name}-dead", durable=True, arguments={"x-queue-type": "quorum", "x-delivery-limit": -1})
            channel.queue_declare(name, durable=True, arguments={
                "x-queue-type": "quorum", "x-delivery-limit": LIMIT, "x-overflow": "reject-publish",
                "x-dead-letter-exchange": "", "x-dead-letter-routing-key": f"{name}-dead", "x-dead-letter-strategy": "at-least-once"})
        return {"AMQP_URL": f"amqp://127.0.0.1:{self.port}", "QUEUE": name}

    def make_plain(self):
        """Declares the queue without dead letters, as RabbitMQ's tutorial does. It then drops a rejected message."""
        with self._open_channel() as channel:
            channel.queue_delete(f"{self.name}-dead")
            channel.queue_delete(self.name)
            channel.queue_declare(self.name, durable=True, arguments={"x-queue-type": "quorum", "x-delivery-limit": LIMIT})

    def publish(self, bodies):
        """No consumer may be running."""
        with self._open_channel() as channel:
            for body in bodies:
                channel.basic_publish("", self.name, body)
        wait_until(lambda: self.count_open() == len(bodies), PATIENCE)

    def count_open(self):
        metrics = call(self._metrics, "GET", "/metrics/detailed?family=queue_coarse_metrics")
        found = re.search(rf'_queue_messages{{.*queue="{self.name}"}} (\d+)', metrics)
        return found and int(found[1])

    def take_dead(self):
        with self._open_channel() as channel:
            return [body.decode() for body in iter(lambda: channel.basic_get(f"{self.name}-dead", auto_ack=True)[2], None)]

    def cut_connections(self):
        subprocess.run(["rabbitmqctl", "close_all_connections", "a test"], env=self._environment, stdin=subprocess.DEVNULL, check=True)


class Sqs(Broker):
    def start(self):
        # With these, boto3 looks for no real account.
        self._environment = {
            "AWS_ENDPOINT_URL": f"http://127.0.0.1:{self.port}", "AWS_DEFAULT_REGION": "us-east-1",
            "AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "test", "AWS_EC2_METADATA_DISABLED": "true",
            "AWS_CONFIG_FILE": os.devnull, "AWS_SHARED_CREDENTIALS_FILE": os.devnull}
        self.serve(self.port, [find_libraries() / "bin/python", "-m", "moto.server", "-H", "127.0.0.1", "-p", str(self.port)], self._environment)

    def _call(self, action, **arguments):
        headers = {"Content-Type": "application/x-amz-json-1.0", "X-Amz-Target": f"AmazonSQS.{action}",
                   "Authorization": "AWS4-HMAC-SHA256 Credential=test/20000101/us-east-1/sqs/aws4_request, Signature=0"}
        return json.loads(call(self.port, "POST", "/", json.dumps(arguments), headers))

    def _describe(self, url):
        return self._call("GetQueueAttributes", QueueUrl=url, AttributeNames=["All"])["Attributes"]

    def create(self, name):
        self._dead = self._call("CreateQueue", QueueName=f"{name}-dead")["QueueUrl"]
        policy = {"deadLetterTargetArn": self._describe(self._dead)["QueueArn"], "maxReceiveCount": LIMIT}
        self._url = self._call("CreateQueue", QueueName=name, Attributes={"RedrivePolicy": json.dumps(policy)})["QueueUrl"]
        return {**self._environment, "QUEUE_URL": self._url, "DEAD_LETTERS_URL": self._dead}

    def publish(self, bodies):
        entries = [{"Id": str(number), "MessageBody": body} for number, body in enumerate(bodies)]
        for first in range(0, len(entries), 10):
            self._call("SendMessageBatch", QueueUrl=self._url, Entries=entries[first:first + 10])

    def count_open(self):
        """The mock counts the visible and the hidden messages at two moments, so one look can miss a message."""
        looks = [self._describe(self._url) for _ in range(2)]
        return max(int(each["ApproximateNumberOfMessages"]) + int(each["ApproximateNumberOfMessagesNotVisible"]) for each in looks)

    def take_dead(self):
        bodies = []
        while batch := self._call("ReceiveMessage", QueueUrl=self._dead, MaxNumberOfMessages=10, VisibilityTimeout=3600).get("Messages"):
            bodies += [message["Body"] for message in batch]
        return bodies
