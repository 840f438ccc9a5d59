"""See ../program.ts."""

import asyncio
import importlib
import inspect
import json
import logging
import sys

# only what is asked for is loaded
CLIENTS = {
    "confluent-kafka": ("with_confluent", "Confluent"),
    "traced-confluent-kafka": ("with_traced_confluent", "TracedConfluent"),
    "aiokafka": ("with_aiokafka", "AioKafka"),
    "kafka-python": ("with_kafka_python", "KafkaPython"),
}


async def main(name, broker, *login):
    module, client_class = CLIENTS[name]
    client = getattr(importlib.import_module(module), client_class)(broker, *login)
    # in a thread of its own, so that what a client does in between goes on
    while line := await asyncio.to_thread(sys.stdin.readline):
        words = json.loads(line)
        try:
            result = getattr(client, words.pop("step"))(**words)
            if inspect.isawaitable(result):
                result = await result
            answer = {"ok": result}
        except Exception as error:  # noqa: BLE001 any of them is the answer
            answer = {"error": repr(error)}
        print(json.dumps(answer), flush=True)


logging.basicConfig(level=logging.WARNING)
asyncio.run(main(*sys.argv[1:]))
