// SPDX-License-Identifier: AGPL-3.0-or-later

/** Classifies the evidence about a machine that is not ready, so that its advice fits the cause. @module */

import { lacksCni } from "../../../adapters/kubernetes/objects.ts";
import { MachineDiagnosisSpec_Cause as Cause } from "../../../proto/gen/batuta/incident_pb.ts";
import type { Evidence, Finding } from "../../safety/evidence/checks.ts";

/** The errors with which etcd refuses its write-ahead log, its snapshot or its database file. */
const DAMAGED_FILES =
  /crc mismatch|wal: (?:file not found|max entry size)|failed to recover v3 backend|freepages: |invalid database|checksum error/;

/** What has been read about the component that fails first. */
export interface FailingComponent {
  readonly component: string;
  readonly log: readonly string[];
  /** The last event of its Talos service, if that has not started. */
  readonly event: string;
}

/** Whether the node's only fault is that its kubelet finds no network plugin. */
export function lacksNetwork({ node }: Evidence, findings: readonly Finding[]): boolean {
  return findings.every(({ check }) => check === "node") && typeof node === "object" &&
    lacksCni(node);
}

/** The cause that the evidence shows, if any. */
export function findCause(
  evidence: Evidence,
  findings: readonly Finding[],
  { component, log, event }: FailingComponent,
): Cause {
  const { etcd, node } = evidence;
  if (event.includes("time sync")) return Cause.NO_TIME_SYNC;
  if (/failed to (?:pull|resolve reference)/i.test(event)) return Cause.NO_IMAGE;
  if (component === "etcd") {
    if (typeof etcd === "object") return etcd.leader === 0n ? Cause.NO_ETCD_LEADER : Cause.UNKNOWN;
    return log.some((line) => DAMAGED_FILES.test(line)) ? Cause.CORRUPT_ETCD_DATA : Cause.UNKNOWN;
  }
  if (lacksNetwork(evidence, findings)) return Cause.NO_POD_NETWORK;
  const isOnlyNode = findings.every(({ check }) => check === "node" || check === "node-lease");
  if (!isOnlyNode || typeof node !== "object") return Cause.UNKNOWN;
  if (node.ready === "") return Cause.NO_NODE;
  return node.ready === "Unknown" ? Cause.NO_HEARTBEATS : Cause.UNKNOWN;
}

/** Names a cause for which the failed check would only say that its component does not run. */
export function describeCause(cause: Cause, component: string): string | undefined {
  if (cause === Cause.NO_IMAGE) return `Talos cannot pull the image of ${component}`;
  return cause === Cause.NO_TIME_SYNC
    ? "the clock is not synchronized, so no service starts"
    : undefined;
}
