"""Settles each sale of an SQS queue once. docs/packages/consumers.md explains it."""

import contextlib
import json
import logging
import os
import signal
import threading
import time
from collections.abc import Iterator
from typing import Any

import boto3
from botocore.exceptions import BotoCoreError, ClientError
from idem_middleware import IdemError, TryLater
from sale import idem, settle

QUEUE_URL = os.environ["QUEUE_URL"]
DEAD_LETTERS_URL = os.environ["DEAD_LETTERS_URL"]
PAUSE_SECONDS = 5
HIDDEN_SECONDS = 30

Message = dict[str, Any]

log = logging.getLogger("consumer")
sqs = boto3.client("sqs")
stopping = threading.Event()


@contextlib.contextmanager
def keep_hidden(message: Message) -> Iterator[None]:
    """Prevents further deliveries, which would use up maxReceiveCount."""
    ended = threading.Event()

    def extend() -> None:
        while not ended.wait(HIDDEN_SECONDS / 3):
            try:
                sqs.change_message_visibility(
                    QueueUrl=QUEUE_URL,
                    ReceiptHandle=message["ReceiptHandle"],
                    VisibilityTimeout=HIDDEN_SECONDS,
                )
            except (BotoCoreError, ClientError):
                log.exception("%s may be delivered again", message["MessageId"])

    thread = threading.Thread(target=extend)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()


def set_aside(message: Message, error: Exception) -> None:
    log.error("%s is a dead letter: %s", message["MessageId"], error)
    cause = {"DataType": "String", "StringValue": str(error)}
    sqs.send_message(
        QueueUrl=DEAD_LETTERS_URL,
        MessageBody=message["Body"],
        MessageAttributes={"error": cause},
    )


def receive(message: Message) -> bool:
    """Returns whether to delete the message. If not, SQS delivers it again."""
    while True:
        try:
            sale = json.loads(message["Body"])
            settle(sale["id"], sale["cents"])
            return True
        except TryLater as error:
            # Waiting for another worker or for the store uses up no delivery.
            log.warning("%s waits: %s", message["MessageId"], error)
            if stopping.is_set():
                return False
            time.sleep(PAUSE_SECONDS)
        except IdemError as error:
            set_aside(message, error)
            return True
        except Exception:
            log.exception("%s has failed", message["MessageId"])
            return False


def poll() -> None:
    # It takes one message, because the rest of a batch would become visible
    # during a long job.
    answer = sqs.receive_message(
        QueueUrl=QUEUE_URL,
        MaxNumberOfMessages=1,
        VisibilityTimeout=HIDDEN_SECONDS,
        WaitTimeSeconds=10,
    )
    for message in answer.get("Messages", []):
        with keep_hidden(message):
            is_over = receive(message)
        if is_over:
            sqs.delete_message(
                QueueUrl=QUEUE_URL, ReceiptHandle=message["ReceiptHandle"]
            )


def stop(*_: object) -> None:
    """Lets the running job finish, because an exit would leave it in doubt."""
    stopping.set()
    print("stopping", flush=True)


def main() -> None:
    logging.basicConfig(level=logging.INFO)
    signal.signal(signal.SIGTERM, stop)
    signal.signal(signal.SIGINT, stop)
    while not stopping.is_set():
        try:
            poll()
        except (BotoCoreError, ClientError):
            log.exception("a call to SQS has failed")
            time.sleep(PAUSE_SECONDS)
    idem.close()


if __name__ == "__main__":
    main()
