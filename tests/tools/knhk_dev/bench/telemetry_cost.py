"""Measures what telemetry costs a node.  `python -m knhk_dev.bench.telemetry_cost` prints `cost_ns` as JSON."""

from __future__ import annotations

import json
import time
from collections.abc import Callable
from statistics import median

from knhk_mesh.settings import TelemetryTable
from knhk_mesh.telemetry.tally import Tally

BATCH = 500
BATCHES = 20


def cost_ns() -> dict[str, float]:
    """Processor time (ns) for one received and one sent message, without an exporter ("off") and with one ("on").

    Both include the recording of the phases.  The spans are encoded for OTLP, but not sent.
    """
    from opentelemetry.exporter.otlp.proto.common.trace_encoder import encode_spans

    from knhk_mesh.telemetry.export import Exporter

    exporter = Exporter(TelemetryTable(export="memory"), agent="", region="", topology="random")

    def export() -> None:
        encode_spans(exporter.spans.get_finished_spans()).SerializeToString()
        exporter.spans.clear()

    return {
        "off": median(_batch(Tally(time.perf_counter_ns), lambda: None) for _ in range(BATCHES)),
        "on": median(_batch(exporter.tally, export) for _ in range(BATCHES)),
    }


def _batch(tally: Tally, export: Callable[[], None]) -> float:
    phases = tally.phases(time.perf_counter_ns)
    begun = time.thread_time_ns()
    phases.select(0)
    for _ in range(BATCH):
        tally.at = phases.now()
        tally.received(200)
        phases.validate(phases.now() - tally.at)
        start = phases.now()
        phases.pull(phases.now() - start)
        tally.sent(200)
    export()
    return (time.thread_time_ns() - begun) / BATCH


if __name__ == "__main__":
    print(json.dumps(cost_ns()))
