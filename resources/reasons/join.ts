// SPDX-License-Identifier: AGPL-3.0-or-later

/** Why the server refuses a join request. The machine shows the message in its log. @module */

import { defineReasons } from "../../lib/base/reason.ts";
import { ctl } from "../../lib/base/shell.ts";
import { Fitted } from "./fitted_remedies.ts";
import { READMIT, step } from "./advice.ts";
import { NO_LOSS } from "./remedy.ts";

/** Reasons of join refusals. */
export const JoinReason = defineReasons({
  JoinTokenInvalid: {
    severity: "actionRequired",
    message: (detail: string) => detail,
    description: "The machine has no join token, or one that this server never issued.",
    remedies: [
      step("Boot the machine with boot media or kernel arguments from this server.", NO_LOSS),
    ],
  },
  JoinHandshakeFailed: {
    severity: "actionRequired",
    message: (detail: string) => detail,
    description: "A machine reached the join port, but did not complete the TLS handshake.",
    remedies: [
      step(
        "Boot the machine with boot media, kernel arguments or a join configuration from this server, which have its CA. " +
          "Talos needs version 1.8, and keeps only the last partial configuration, so user data needs the CA too.",
        NO_LOSS,
      ),
    ],
  },
  JoinTokenNoLongerValid: {
    severity: "actionRequired",
    message: (detail: string) => detail,
    description: "The join token is revoked, expired, deleted, used up or for other machines.",
    remedies: [
      step(
        "Make the join token valid again (it is revoked, expired or otherwise unusable), or boot the machine with another token. " +
          "The machine retries automatically.",
        NO_LOSS,
      ),
    ],
  },
  MachineRevoked: {
    severity: "actionRequired",
    message: (id: string) => `the machine is revoked: if it is safe again, ${readmit(id)}`,
    description: "An operator revoked the machine.",
    remedies: [READMIT],
  },
  WireGuardKeyRevoked: {
    severity: "actionRequired",
    message: "the WireGuard key of this boot is revoked: reboot the machine to get a new key",
    description: "The machine still uses the WireGuard key that was revoked.",
    remedies: [{
      description: "Reboot the machine at its console.",
      loss: { loss: "availability", loses: "its pods, which stop without a drain" },
    }],
  },
  MachineBeingRemoved: {
    severity: "progress",
    message: "the machine is being removed: try again later to join the server",
    description: "The machine's previous registration is still being deleted.",
    outlook:
      "The machine retries automatically until its old registration is deleted, and then joins as a new machine.",
  },
  SharedUUIDPending: {
    severity: "progress",
    message:
      "the first machine with this UUID has not reported its MAC addresses yet: try again later",
    description: "Machines that share a UUID are admitted one at a time.",
    outlook: "The machine retries automatically to join the server.",
  },
  DuplicateUUID: {
    severity: "actionRequired",
    message: (id: string, isCommon: boolean) =>
      (isCommon
        ? "many boards share this UUID, and another one is connected"
        : "another machine with this UUID is connected") +
      `: if both are yours, give one ${ownUuid(id)}`,
    description: "Another machine with the same UUID is connected.",
    remedies: [step("If both machines are yours, give one of them its own UUID.", NO_LOSS)],
  },
  MachineReturned: {
    severity: "actionRequired",
    message: (id: string, uuid: string, address: string) =>
      `machine ${id} has returned as UUID ${uuid}, from ${address}: ` +
      `if its hardware has changed, confirm that with "${readmitAs(id, uuid)}"`,
    description: "A machine presents the node token of a cluster member under another UUID, as " +
      "after a new mainboard or the restore of a virtual machine. It gets no tunnel and no disk key.",
    remedies: [Fitted.confirmHardware, {
      description:
        "If you expect no new hardware, revoke the member with `ctl machine revoke`: its disk may be stolen.",
      loss: { loss: "protection", loses: "the member's connection to the server" },
    }],
  },
  MachineCopied: {
    severity: "actionRequired",
    message: (id: string, uuid: string, address: string) =>
      `a second machine, at ${address}, runs a copy of the disk of ${id}: switch it off, ` +
      `or to keep it instead, switch the first one off and run "${readmitAs(id, uuid)}"`,
    description: "A machine presented the node token of a cluster member while that member " +
      "answered. The second machine gets no tunnel, and the member is not wiped or backed up.",
    remedies: [{
      description:
        "Switch off the machine that runs the copy of the disk, not the original. Batuta continues three minutes later.",
      action: "powerOff",
      loss: { loss: "availability", loses: "the pods that run on the copy" },
    }],
  },
  HardwareMismatch: {
    severity: "actionRequired",
    message: (id: string) => otherHardware(id, readmit(id)),
    description: "The UUID is registered to a machine with other MAC addresses.",
    remedies: [step("If there are two machines, give this one its own UUID.", NO_LOSS), READMIT],
  },
  HardwareChanged: {
    severity: "blocked",
    message: (id: string) => otherHardware(id, afterGracePeriod(id)),
    description: "The UUID is registered to an unused machine with other MAC addresses.",
    remedies: [step("If there are two machines, give this one its own UUID.", NO_LOSS), READMIT],
  },
  NodeTokenMismatch: {
    severity: "actionRequired",
    message: (id: string, hasToken: boolean, rule: "strict" | "inCluster") =>
      `${tokenProblem(hasToken)}: ` +
      (rule === "strict"
        ? "nodeTokens.strict requires the token"
        : "the machine belongs to a cluster") +
      `; if it was wiped, ${readmit(id)}`,
    description: "The machine cannot prove its identity with its node token.",
    remedies: [READMIT],
  },
  NodeTokenLost: {
    severity: "blocked",
    message: (id: string, hasToken: boolean) =>
      `${tokenProblem(hasToken)}: ${afterGracePeriod(id)}`,
    description: "An unused machine came back without its node token.",
    remedies: [READMIT],
  },
});

function readmit(id: string): string {
  return `admit it with "${ctl("machine", "readmit", id)}"`;
}

function readmitAs(id: string, uuid: string): string {
  return ctl("machine", "readmit", id, "--as", uuid);
}

function afterGracePeriod(id: string): string {
  return `it is admitted after nodeTokens.reclaimAfter, or ${readmit(id)}`;
}

function ownUuid(id: string): string {
  return `a UUID of its own: "${ctl("machine", "split", id)}" writes the META key UUIDOverride, ` +
    'as does "talosctl meta write 0xf NEW-UUID --insecure --nodes ADDRESS"';
}

function otherHardware(id: string, ifReplaced: string): string {
  return "the machine has not shown the MAC addresses that are registered for its UUID: " +
    `if there are two machines, give this one ${ownUuid(id)}; ` +
    `if its network interfaces were replaced, or it is configured and answers only its cluster, ${ifReplaced}`;
}

function tokenProblem(hasToken: boolean): string {
  return hasToken
    ? "the node token does not belong to this machine"
    : "the machine had a node token and came without it";
}
