// SPDX-License-Identifier: AGPL-3.0-or-later

/** Defines the server's Prometheus metrics, other than those of gRPC calls. @module */

import { Counter, Histogram, Registry } from "prom-client";
import type { NodeTokenPort } from "../../controllers/machines/link/node_token.ts";
import type { EngineMetrics } from "../../lib/cosi/engine/metrics.ts";
import type { WaitRegistry } from "../../lib/cosi/engine/waits.ts";
import type { RemovalCause } from "../../link/logs/machine_store.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { REASON_AREAS } from "../../resources/reasons/catalogue.ts";
import type { AdmissionMetrics } from "../join/join.ts";
import { scrapedGauge } from "../metrics/scraped_gauge.ts";

/** Creates the registry behind `/metrics`. */
export function createRegistry(): Registry {
  return new Registry();
}

/** Creates the metrics of the controller engine, labeled by controller. */
export function engineMetrics(registry: Registry): EngineMetrics {
  const registers = [registry];
  const labelNames = ["controller"];
  // Counted in a map and added at scrape time: a labeled counter costs more than a read of the
  // state.
  const counter = (what: string, help: string): (controller: string) => void => {
    const counts = new Map<string, number>();
    new Counter({
      name: `batuta_controller_${what}_total`,
      help,
      labelNames,
      registers,
      collect() {
        for (const [controller, count] of counts) this.inc({ controller }, count);
        counts.clear();
      },
    });
    return (controller) => void counts.set(controller, (counts.get(controller) ?? 0) + 1);
  };
  const crashes = counter(
    "crashes",
    "Internal errors in controllers: violated invariants and failed streams",
  );
  const wakeups = counter("wakeups", "Reconciles started");
  const causes = new Map<string, Map<string, number>>();
  new Counter({
    registers,
    name: "batuta_controller_triggers_total",
    help: "Reconciles started, by cause: a changed resource type, retry, resync or external",
    labelNames: ["controller", "cause"],
    collect() {
      for (const [controller, counts] of causes) {
        for (const [cause, count] of counts) this.inc({ controller, cause }, count);
      }
      causes.clear();
    },
  });
  const reads = counter("reads", "Reads of the state");
  const writes = counter("writes", "Writes to the state");
  const depth = new Histogram({
    registers,
    name: "batuta_controller_queue_depth",
    help: "Length of the work queue at the start of a reconcile",
    labelNames: ["controller"],
    buckets: [0, 1, 10, 100, 1_000, 10_000],
  });
  const duration = new Histogram({
    registers,
    name: "batuta_controller_reconcile_duration_seconds",
    help: "Duration of reconciles, by outcome",
    labelNames: ["controller", "outcome"],
    buckets: [0.0005, 0.002, 0.01, 0.05, 0.25, 1, 5, 30, 300],
  });
  return {
    countCrash: crashes,
    countWakeup: wakeups,
    countCause: (controller, cause) => {
      const counts = causes.get(controller) ?? new Map<string, number>();
      causes.set(controller, counts.set(cause, (counts.get(cause) ?? 0) + 1));
    },
    countRead: reads,
    countWrite: writes,
    observeQueueDepth: (controller, count) => depth.observe({ controller }, count),
    observeReconcile: (controller, outcome, seconds) =>
      duration.observe({ controller, outcome }, seconds),
  };
}

/** Creates the metrics of join decisions. No label contains a token, a UUID or a key. */
export function admissionMetrics(registry: Registry): AdmissionMetrics {
  const registers = [registry];
  const admissions = new Counter({
    name: "batuta_node_token_admissions_total",
    help: "Join requests admitted, by verdict",
    labelNames: ["verdict"],
    registers,
  });
  const refusals = new Counter({
    name: "batuta_node_token_refusals_total",
    help: "Join requests refused, by reason",
    labelNames: ["reason"],
    registers,
  });
  const marks = new Counter({
    name: "batuta_node_token_persistence_marks_total",
    help: "Machines that rejoined with their node token",
    registers,
  });
  return {
    countAdmission: (verdict) => admissions.inc({ verdict }),
    countRefusal: (reason) => refusals.inc({ reason }),
    countPersistenceMark: () => marks.inc(),
  };
}

/** Counts the node tokens that machines were assigned. */
export function assignmentMetrics(registry: Registry): NodeTokenPort["onTokenAssigned"] {
  const assignments = new Counter({
    name: "batuta_node_token_assignments_total",
    help: "Node tokens assigned, including replacements",
    labelNames: ["kind"],
    registers: [registry],
  });
  return (kind) => assignments.inc({ kind });
}

/** Counts what the machine store removed, by the cause. */
export function machineStoreMetrics(
  registry: Registry,
): (cause: RemovalCause, count: number) => void {
  const removed = new Counter({
    name: "batuta_machine_store_removed_total",
    help: "Machine events and log lines deleted, by cause",
    labelNames: ["cause"],
    registers: [registry],
  });
  return (cause, count) => removed.inc({ cause }, count);
}

/** Reports the number of resources by namespace at scrape time. */
export function stateMetrics(registry: Registry, state: StateCore): void {
  scrapedGauge(registry, {
    name: "batuta_resources",
    help: "Resources by namespace",
    labelNames: ["namespace"],
  }, (add) => {
    for (const [namespace, count] of state.resourceCounts()) add(count, namespace);
  });
}

/** Counts the current waits. Once it is known, each `actionRequired` code has a series, so that alerts can compare with 0. */
export function waitMetrics(
  registry: Registry,
  waits: Pick<WaitRegistry, "list">,
  isResynced: () => boolean,
): void {
  scrapedGauge(registry, {
    name: "batuta_controller_waits",
    help: "Resources that a controller is waiting on, by reason code and severity",
    labelNames: ["code", "severity"],
  }, (add) => {
    const open = waits.list().filter(({ state }) => state !== "declined");
    const counts = Map.groupBy(open, ({ code }) => code);
    const isKnown = isResynced();
    for (const { code, severity } of REASON_AREAS.flatMap(({ reasons }) => reasons)) {
      const count = counts.get(code)?.length ?? 0;
      if (count > 0 || isKnown && severity === "actionRequired") add(count, code, severity);
    }
  });
}
