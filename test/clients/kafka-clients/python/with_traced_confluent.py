from types import SimpleNamespace

from with_confluent import Confluent


class TracedConfluent(Confluent):
    """`read` returns records with their positions, and between them the log lines of offset validations and seeks."""

    def join(self, **words):
        self.to |= {"debug": "fetch,topic", "logger": SimpleNamespace(log=self.log)}
        super().join(**words)

    def log(self, _level, template, *values):
        line = template % values
        if "epoch validation" in line or "Seek " in line:
            self.got.append(line)

    def describe(self, message):
        return {"partition": message.partition(), "offset": message.offset(), "value": super().describe(message)}
