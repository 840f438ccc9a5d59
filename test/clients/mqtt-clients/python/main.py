"""See ../program.ts."""

import json
import queue
import sys
import time

from paho.mqtt import client as mqtt
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties

TIMEOUT_S = 30


class Connection:
    def __init__(self, host, port, login, id, version, clean, will=None, window=20):
        self.answers = queue.Queue()
        self.messages = queue.Queue()
        five = version == mqtt.MQTTv5
        # with MQTT 5 it is an option of each connection
        options = {} if five else {"clean_session": clean}
        self.client = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2, client_id=id, protocol=version, **options)
        self.client.max_inflight_messages = window
        self.client.on_connect = lambda _client, _data, flags, code, _properties: self.answers.put((flags, code))
        self.client.on_subscribe = lambda _client, _data, _mid, codes, _properties: self.answers.put(codes)
        self.client.on_message = lambda _client, _data, message: self.messages.put(message)
        self.codes = {}
        self.client.on_publish = lambda _client, _data, mid, code, _properties: self.codes.update({mid: code})
        if "tls" in login:
            self.client.tls_set(**login["tls"])
        if "user" in login:
            self.client.username_pw_set(**login["user"])
        if will:
            self.client.will_set(**will)
        properties = Properties(PacketTypes.CONNECT)
        properties.SessionExpiryInterval = 0 if clean else 600
        self.client.connect(host, port, **({"clean_start": clean, "properties": properties} if five else {}))
        self.client.loop_start()
        flags, code = self.answers.get(timeout=TIMEOUT_S)
        if code.is_failure:
            raise RuntimeError(code)
        self.present = flags.session_present

    def subscribe(self, filter):
        self.client.subscribe(filter, qos=2)
        return self.answers.get(timeout=TIMEOUT_S)[0].value

    def publish(self, topic, payload, qos, retain):
        self.client.publish(topic, payload, qos, retain).wait_for_publish(TIMEOUT_S)

    def burst(self, messages):
        for sent in [self.client.publish(**message) for message in messages]:
            sent.wait_for_publish(TIMEOUT_S)
            if not sent.is_published():
                raise TimeoutError("not acknowledged")
            if (code := self.codes.pop(sent.mid)).is_failure:
                raise RuntimeError(code)

    def read(self, count, ms):
        until = time.monotonic() + ms / 1000
        got = []
        while len(got) < count:
            try:
                message = self.messages.get(timeout=max(0, until - time.monotonic()))
            except queue.Empty:
                break
            got.append(message)
        return [{"topic": m.topic, "payload": m.payload.decode(), "qos": m.qos, "retain": m.retain} for m in got]

    def leave(self):
        self.client.disconnect()
        self.client.loop_stop()

    def drop(self):
        # without its thread it does not come back
        self.client.loop_stop()
        self.client.socket().close()


def main(_name, broker, login="{}"):
    host, port = broker.split(":")
    connections = {}
    for line in sys.stdin:
        words = json.loads(line)
        step = words.pop("step")
        try:
            if step == "connect":
                connections[words["id"]] = connection = Connection(host, int(port), json.loads(login), **words)
                answer = {"ok": connection.present}
            else:
                answer = {"ok": getattr(connections[words.pop("id")], step)(**words)}
        except Exception as error:  # noqa: BLE001 any of them is the answer
            answer = {"error": repr(error)}
        print(json.dumps(answer), flush=True)


main(*sys.argv[1:])
