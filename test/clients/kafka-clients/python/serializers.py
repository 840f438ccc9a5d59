"""Confluent's serializers as an application uses them: serializers.py BROKER REGISTRY USER:PASSWORD. Prints what happened, as JSON."""

import json
import sys

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import (
    Schema,
    SchemaReference,
    SchemaRegistryClient,
    header_schema_id_serializer,
)
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.error import SchemaRegistryError
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory, text_format, timestamp_pb2

broker, url, login = sys.argv[1:]
producer = Producer({"bootstrap.servers": broker, "compression.type": "zstd", "linger.ms": 0})
consumer = Consumer({"bootstrap.servers": broker, "group.id": "serializers", "fetch.wait.max.ms": 10})


def registry():
    """A new one each time: a reader must not find the writer's schema in a cache."""
    return SchemaRegistryClient({"url": url, "basic.auth.user.info": login})


def send(topic, value, headers=None):
    """The offset, or the name of the error."""
    told = []
    producer.produce(
        topic,
        value,
        headers=headers,
        on_delivery=lambda error, sent: told.append(error.name() if error else sent.offset()),
    )
    producer.flush()
    return told[0]


def there_and_back(topic, serializer, deserializer, value):
    context = SerializationContext(topic, MessageField.VALUE, [])
    payload = serializer(value, context)
    offset = send(topic, payload, context.headers)
    if isinstance(offset, str):
        return offset
    consumer.assign([TopicPartition(topic, 0, offset)])
    got = consumer.poll(60)
    read = deserializer(got.value(), SerializationContext(topic, MessageField.VALUE, got.headers()))
    return {"read": read, "damaged": send(topic, payload[:-1], context.headers)}


def refusal(call):
    try:
        return call()
    except SchemaRegistryError as error:
        return [error.http_status_code, error.error_code]


def record(name, *fields):
    return json.dumps({"type": "record", "name": name, "namespace": "shop", "fields": fields})


def with_avro():
    registry().register_schema("money", Schema(record("Money", {"name": "cents", "type": "long"}), "AVRO"))
    price = {"name": "price", "type": "shop.Money"}

    def order(*fields):
        return Schema(record("Order", price, *fields), "AVRO", [SchemaReference("shop.Money", "money", 1)])

    def trip(schema, conf=None):
        value = {"price": {"cents": 2**40}, "note": "für dich"}
        return there_and_back(
            "avro", AvroSerializer(registry(), schema, conf=conf), AvroDeserializer(registry()), value
        )

    second = order({"name": "note", "type": ["null", "string"], "default": None})
    return {
        "first": trip(order()),
        "second": trip(second),
        "incompatible": refusal(lambda: trip(order({"name": "must", "type": "int"}))),
        "latest": trip(None, {"auto.register.schemas": False, "use.latest.version": True}),
        "header": trip(second, {"schema.id.serializer": header_schema_id_serializer}),
    }


def with_json():
    registry().register_schema("place", Schema(json.dumps({"type": "string", "minLength": 2}), "JSON"))
    text = json.dumps({"title": "Reading", "type": "object", "properties": {"at": {"$ref": "place.json"}}})
    schema = Schema(text, "JSON", [SchemaReference("place.json", "place", 1)])

    def trip(value, conf=None):
        reader = JSONDeserializer(None, schema_registry_client=registry())
        return there_and_back("json", JSONSerializer(schema, registry(), conf=conf), reader, value)

    return {"first": trip({"at": "roof"}), "unchecked": trip({"at": "x"}, {"validate": False})}


# what protoc makes of the two files in schemas.test.ts
MONEY = """name: "shop/money.proto" package: "shop" syntax: "proto3"
message_type { name: "Money" field { name: "cents" number: 1 label: LABEL_OPTIONAL type: TYPE_INT32 } }"""
ORDER = """name: "order.proto" package: "shop" syntax: "proto3"
dependency: "shop/money.proto" dependency: "google/protobuf/timestamp.proto"
message_type { name: "Other" }
message_type {
  name: "Order"
  field { name: "price" number: 1 label: LABEL_OPTIONAL type: TYPE_MESSAGE type_name: ".shop.Money" }
  field { name: "at" number: 2 label: LABEL_OPTIONAL type: TYPE_MESSAGE type_name: ".google.protobuf.Timestamp" }
  field { name: "tags" number: 3 label: LABEL_REPEATED type: TYPE_MESSAGE type_name: ".shop.Order.TagsEntry" }
  field { name: "sizes" number: 4 label: LABEL_REPEATED type: TYPE_SINT32 }
  field { name: "note" number: 5 label: LABEL_OPTIONAL type: TYPE_STRING oneof_index: 1 proto3_optional: true }
  field { name: "state" number: 6 label: LABEL_OPTIONAL type: TYPE_ENUM type_name: ".shop.Order.State" oneof_index: 0 }
  oneof_decl { name: "end" }
  oneof_decl { name: "_note" }
  nested_type {
    name: "TagsEntry" options { map_entry: true }
    field { name: "key" number: 1 label: LABEL_OPTIONAL type: TYPE_STRING }
    field { name: "value" number: 2 label: LABEL_OPTIONAL type: TYPE_INT32 }
  }
  enum_type { name: "State" value { name: "NEW" number: 0 } value { name: "PAID" number: 1 } }
}"""


def with_protobuf():
    pool = descriptor_pool.Default()
    pool.FindFileByName(timestamp_pb2.DESCRIPTOR.name)
    for text in (MONEY, ORDER):
        pool.AddSerializedFile(text_format.Parse(text, descriptor_pb2.FileDescriptorProto()).SerializeToString())
    order = message_factory.GetMessageClass(pool.FindMessageTypeByName("shop.Order"))
    fields = {"price": {"cents": 5}, "at": "2020-01-01T00:00:00Z", "tags": {"a": 1}, "sizes": [-1, 2], "note": "n"}
    value = json_format.ParseDict({**fields, "state": "PAID"}, order())

    def trip(topic, conf=None):
        reader = ProtobufDeserializer(order, schema_registry_client=registry())
        serializer = ProtobufSerializer(order, registry(), conf)
        return there_and_back(topic, serializer, lambda *got: reader(*got) == value, value)

    return {
        "found as text": trip("proto-text", {"auto.register.schemas": False}),
        "latest as text": trip("proto-text", {"auto.register.schemas": False, "use.latest.version": True}),
        "registered": trip("proto"),
        "header": trip("proto", {"schema.id.serializer": header_schema_id_serializer}),
    }


def with_client():
    client = registry()
    first, second = Schema('"int"', "AVRO"), Schema('"string"', "AVRO")
    schema_id = client.register_schema("a/b c", first)
    return {
        "compatible": client.test_compatibility("a/b c", second),
        "rule": [client.get_compatibility(), client.set_compatibility("a/b c", "none")],
        "next id": client.register_schema("a/b c", second) - schema_id,
        "versions": client.get_versions("a/b c"),
        "subjects": client.get_subjects_by_schema_id(schema_id),
        "deleted": [client.delete_version("a/b c", 2), client.delete_subject("a/b c")],
        "still read": registry().get_schema(schema_id).schema_str,
        "for good": client.delete_subject("a/b c", permanent=True),
        "gone": refusal(lambda: registry().get_schema(schema_id)),
        "stranger": refusal(lambda: SchemaRegistryClient({"url": url, "basic.auth.user.info": "x:y"}).get_subjects()),
    }


print(json.dumps({"avro": with_avro(), "json": with_json(), "protobuf": with_protobuf(), "client": with_client()}))
consumer.close()
