"""Runs long tasks, and finishes the current one after SIGTERM."""
import signal
import time

from pika.exceptions import AMQPError

import broker

TASK_S = 40
stopping = False


def stop(*_):
    global stopping
    stopping = True


signal.signal(signal.SIGTERM, stop)
while not stopping:
    try:
        with broker.connect() as channel:
            channel.basic_qos(prefetch_count=1)
            for delivery, _, task in channel.consume("tasks", inactivity_timeout=0.5):
                if delivery:
                    broker.publish(channel, "notes", task + b"-begun")
                    channel.connection.sleep(TASK_S)
                    broker.publish(channel, "notes", task)
                    channel.basic_ack(delivery.delivery_tag)
                if stopping:
                    break
    except (AMQPError, OSError) as error:
        print(f"cannot use the broker: {error!r}; retrying in 1 s", flush=True)
        time.sleep(1)
