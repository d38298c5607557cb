// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Observability for all gRPC ports: call metrics, a counter of handler crashes, a debug log line
 * for each call, and optional tracing spans.
 *
 * @module
 */

import { Counter, Histogram, type Registry } from "prom-client";
import type { Logger } from "../../lib/base/log.ts";
import type { Telemetry } from "../../lib/base/telemetry.ts";
import type { CalledMethod, CallObserver } from "../../lib/rpc/grpc/call_observer.ts";
import { serverSpans } from "../../lib/rpc/grpc/call_tracing.ts";
import { statusName } from "../../lib/rpc/grpc/status.ts";

/** Labels that name a method, as common dashboards expect them. */
const METHOD_LABELS = ["grpc_type", "grpc_service", "grpc_method"] as const;

/** Caches the labels of each method; a server has a small, fixed set of methods. */
function createLabels(): (method: CalledMethod) => Record<typeof METHOD_LABELS[number], string> {
  const known = new WeakMap<CalledMethod, Record<typeof METHOD_LABELS[number], string>>();
  return (method) => {
    const labels = known.get(method);
    if (labels !== undefined) return labels;
    const made = {
      grpc_type: method.type,
      grpc_service: method.service,
      grpc_method: method.name,
    };
    known.set(method, made);
    return made;
  };
}

/** Creates the observer that every gRPC port of the server shares. */
export function createCallObserver(
  registry: Registry,
  log: Logger,
  telemetry?: Telemetry,
): CallObserver {
  const registers = [registry];
  const labelsOf = createLabels();
  const started = new Counter({
    name: "grpc_server_started_total",
    help: "gRPC calls started",
    labelNames: METHOD_LABELS,
    registers,
  });
  const handled = new Counter({
    name: "grpc_server_handled_total",
    help: "gRPC calls completed, by status code",
    labelNames: [...METHOD_LABELS, "grpc_code"],
    registers,
  });
  const received = new Counter({
    name: "grpc_server_msg_received_total",
    help: "Messages received",
    labelNames: METHOD_LABELS,
    registers,
  });
  const sent = new Counter({
    name: "grpc_server_msg_sent_total",
    help: "Messages sent",
    labelNames: METHOD_LABELS,
    registers,
  });
  const handling = new Histogram({
    name: "grpc_server_handling_seconds",
    help: "Duration of gRPC calls",
    labelNames: METHOD_LABELS,
    buckets: [0.0005, 0.002, 0.01, 0.05, 0.25, 1, 5, 30, 300],
    registers,
  });
  const panics = new Counter({
    name: "batuta_grpc_panics_total",
    help: "gRPC handlers that threw an unexpected error and returned Internal",
    registers,
  });
  return {
    callStarted: (method) => started.inc(labelsOf(method)),
    callEnded(method, code, durationMs) {
      const labels = labelsOf(method);
      handled.inc({ ...labels, grpc_code: statusName(code) });
      handling.observe(labels, durationMs / 1000);
      log.debug("rpc call ended", {
        id: `${method.service}/${method.name}`,
        reason: statusName(code),
        durationMs: Math.round(durationMs * 1000) / 1000,
      });
    },
    messageReceived: (method) => received.inc(labelsOf(method)),
    messageSent: (method) => sent.inc(labelsOf(method)),
    panicked: () => panics.inc(),
    beginSpan: serverSpans(telemetry),
  };
}
