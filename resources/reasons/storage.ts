// SPDX-License-Identifier: AGPL-3.0-or-later

/** Problems of the server's host: its store, its disks and its CPU. @module */

import { defineReasons } from "../../lib/base/reason.ts";
import { step } from "./advice.ts";
import { NO_LOSS } from "./remedy.ts";

/** Reasons of the server's storage and load. */
export const StorageReason = defineReasons({
  StateNotWritable: {
    severity: "actionRequired",
    message: (error: string) => `the server cannot write its state: ${error}`,
    description: "Changes and new machines are refused, and running operations wait. " +
      "The tunnel, the proxies, the KMS, the load balancers and reads keep working.",
    remedies: [
      step(
        "Fix the cause that the error names. The server continues by itself. Avoid a restart, because the state store may not open again.",
        NO_LOSS,
      ),
    ],
  },
  AuditLogNotWritable: {
    severity: "actionRequired",
    message: (error: string) => `the server cannot write its audit log: ${error}`,
    description: "Requests are still served. Their events wait in memory, up to 8 MiB.",
    remedies: [
      step("Free up space on the disk of audit.path. The server continues by itself.", NO_LOSS),
    ],
  },
  DiskSpaceLow: {
    severity: "actionRequired",
    message: (directory: string) => `the server's disk with ${directory} is almost full`,
    description: "A disk of the server has less than 10% and less than 4 GiB free. " +
      "Below 5% and 1 GiB, the server deletes its image cache and machine logs.",
    remedies: [
      step(
        "Free up space, or enlarge the disk. Audit events and backups are never deleted for space.",
        NO_LOSS,
      ),
    ],
  },
  ServerOverloaded: {
    severity: "actionRequired",
    message: () => "the server is overloaded, so its statuses may be stale",
    description: "The server gets too little CPU time for its work. It keeps its machines, " +
      "and admits new ones slowly. Its own delay counts toward no timeout, so failures are found later.",
    remedies: [
      step(
        "Give the server more CPU time or memory: look for a CPU limit, swapping and other programs. Or move clusters to another server. " +
          "Do not restart it: reconnecting adds work.",
        NO_LOSS,
      ),
    ],
  },
});
