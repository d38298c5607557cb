// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reports whether the state store accepts writes, the disks have room, and the server keeps up. @module */

import { defineCollector } from "../../../lib/cosi/collector.ts";
import type { Observation } from "../../../lib/cosi/observation.ts";
import type { Controller } from "../../../lib/cosi/controller.ts";
import type { CallOptions, Plan } from "../../../lib/cosi/plan.ts";
import { BackendStatus } from "../../../resources/system/server.ts";
import { StorageReason } from "../../../resources/reasons/storage.ts";

/** The result of the last write to the state store. */
export interface BackendHealth {
  /** The kind of store, as named in the server configuration. */
  readonly kind: string;
  /** The error of the write; empty if it succeeded. */
  readonly error: string;
  /** Why the audit log cannot be written. */
  readonly auditError?: string;
  /** One directory on each disk that is almost full. */
  readonly lowDisks?: string[];
  readonly overloaded?: boolean;
}

/** Streams the health of the store, starting with the current value. */
export interface BackendPort {
  observe(options: CallOptions): AsyncIterable<Observation<BackendHealth>>;
}

export function backendStatusController(
  { backend }: { readonly backend: BackendPort },
): Controller {
  return defineCollector({
    name: "system.BackendStatusController",
    output: BackendStatus,
    observe: (options) => backend.observe(options),
    plan: planBackendStatus,
  });
}

/** Derives the BackendStatus from the health. The gravest problem gives the reason code. */
export function planBackendStatus(
  { value }: { readonly value: BackendHealth },
): Plan<typeof BackendStatus> {
  const { error, auditError = "", lowDisks = [] } = value;
  const problems = [
    ...error === "" ? [] : [StorageReason.StateNotWritable(error)],
    ...auditError === "" ? [] : [StorageReason.AuditLogNotWritable(auditError)],
    ...value.overloaded ? [StorageReason.ServerOverloaded()] : [],
    ...lowDisks.map((directory) => StorageReason.DiskSpaceLow(directory)),
  ];
  const message = problems.map(({ message }) => message).join("; ");
  return {
    kind: "write",
    spec: { ...value, healthy: error === "" },
    ...problems[0] && { waiting: { ...problems[0], message } },
  };
}
