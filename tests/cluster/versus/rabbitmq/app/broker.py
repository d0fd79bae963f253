"""Durable queues with persistent, confirmed messages."""
from contextlib import contextmanager

import pika


@contextmanager
def connect():
    with pika.BlockingConnection(pika.ConnectionParameters("rabbitmq")) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        for queue in "notes", "tasks":
            channel.queue_declare(queue, durable=True)
        yield channel


def publish(channel, queue, body):
    channel.basic_publish("", queue, body, pika.BasicProperties(delivery_mode=2), mandatory=True)
