// SPDX-License-Identifier: AGPL-3.0-or-later

/** Problems of the disks and the store that the server writes to. @module */

import { defineReasons } from "../../lib/base/reason.ts";

/** Reasons of the server's storage. */
export const StorageReason = defineReasons({
  StateNotWritable: {
    severity: "actionRequired",
    message: (error: string) => `the server cannot write its state: ${error}`,
    description: "Changes and new machines are refused, and running operations wait. " +
      "The tunnel, the proxies, the KMS, the load balancers and reads keep working.",
    nextStep: "Fix the cause that the error names. The server continues by itself.",
  },
  AuditLogNotWritable: {
    severity: "actionRequired",
    message: (error: string) => `the server cannot write its audit log: ${error}`,
    description: "Requests are still served. Their events wait in memory, up to 8 MiB.",
    nextStep: "Free up space on the disk of audit.path. The server continues by itself.",
  },
  DiskSpaceLow: {
    severity: "actionRequired",
    message: (directory: string) => `the server's disk with ${directory} is almost full`,
    description: "A disk of the server has less than 10% and less than 4 GiB free. " +
      "Below 5% and 1 GiB, the server deletes its image cache and machine logs.",
    nextStep:
      "Free up space, or enlarge the disk. Audit events and backups are never deleted for space.",
  },
});
