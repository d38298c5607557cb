// SPDX-License-Identifier: AGPL-3.0-or-later

/** Renders the reference of what each operation waits for. @module */

import { type Guard, GUARDS, OPERATIONS } from "../../controllers/safety/guards/guards.ts";
import { page, table } from "./markdown.ts";

const INTRODUCTION =
  `The server checks these guards immediately before [a machine goes down](../clusters/safety.md).
A guard that gets no answer holds the operation, except for [some drains](../clusters/safety.md#drain-modes).
\`window\`, \`checks\` and \`jobs\` are tested only before the cordon, because the drain itself degrades
storage. A requested reboot needs no drain if you have drained the machine, or if its cluster has no
budget, health checks or strict drains. \`talosctl\` skips every guard.`;

const MEANINGS: Readonly<Record<Guard, string>> = {
  free: "The machine is in no cluster, is in maintenance mode, and is not being installed.",
  lock: "Neither the machine nor its cluster is locked.",
  pause: "No pause holds the machine.",
  restore:
    "No etcd restore is running. For a reboot, also the server's name resolves, and its join certificate has not expired.",
  identity: "No other machine presents the machine's node token.",
  window: "A maintenance window is open, or the cluster has none.",
  turn: "The machine is next in the queue. A defragmentation has its turn when no control plane " +
    "is being changed or watched after a change, and no CA is being rotated.",
  budget: "The machine fits the disruption budget.",
  checks: "Your health checks pass.",
  jobs: "The health checks that are Jobs pass. They run last.",
  drain: "The drain has ended, and the node is still cordoned.",
  quorum: "The other etcd members answer, and are a majority. A defragmentation needs all members.",
  data: "Your health checks show that the data survives without the machines that are being wiped.",
  rejoin:
    "The machine can join again after its wipe: it boots with the join CA, if its join URL needs that. `machine release` skips this.",
  space: "The disk has room for twice the data of etcd.",
};

const BROKEN =
  `A broken machine skips some guards, because the change may be its fix. It counts as broken only
on this evidence:

- Talos keeps reporting that its Node is not Ready, or that the kubelet, containerd, etcd or a control plane pod is down.
- It is back in maintenance mode.
- It is a control plane that answers, but its API server stays down.
- Its last configuration change has stopped a component, or has failed otherwise and is being corrected. A failed health check does not count, because its cause may be elsewhere.
- It is unreachable, and its Node's Lease has expired while other nodes renew theirs.

Any other machine that is unreachable or not ready is unknown, and waits like a healthy one.`;

/** Renders `docs/reference/guards.md`. */
export function renderGuards(): string {
  const list = (guards: readonly Guard[]): string =>
    GUARDS.filter((guard) => guards.includes(guard)).join(", ") || "nothing";
  return page("Guards of each operation", "controllers/safety/guards/guards.ts", [
    INTRODUCTION,
    table(
      ["Operation", "Always waits for", "Unless the machine is broken, also for"],
      Object.values(OPERATIONS).map((row) => [row.title, list(row.always), list(row.unlessBroken)]),
    ),
    table(["Guard", "Passes when"], GUARDS.map((guard) => [guard, MEANINGS[guard]])),
    "## Broken machines",
    BROKEN,
  ]);
}
