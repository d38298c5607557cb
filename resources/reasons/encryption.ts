// SPDX-License-Identifier: AGPL-3.0-or-later

/** Why a machine with disk encryption is not configured, or does not boot. @module */

import { defineReasons } from "../../lib/base/reason.ts";
import { step } from "./advice.ts";
import { NO_LOSS } from "./remedy.ts";

/** Reasons about disk encryption. */
export const EncryptionReason = defineReasons({
  DiskKeyRefused: {
    severity: "actionRequired",
    message: (reason: string) => `the machine cannot unlock an encrypted volume: ${reason}`,
    description: "The server's KMS refused to seal or unseal a disk key of the machine.",
    remedies: [{
      description: "Remove the cause. Talos tries again every 30 seconds.",
      command: "batuta ctl machine logs <machine>",
      loss: NO_LOSS,
    }],
  },
  DiskEncryptionUnsafe: {
    severity: "actionRequired",
    message: (reason: string) => `the machine would not boot with encrypted disks: ${reason}`,
    description: "The machine gets no configuration, because it could not unlock or encrypt " +
      "its volumes afterward.",
    remedies: [
      step("Remove the cause that the message names, or choose another machine.", NO_LOSS),
    ],
  },
});
