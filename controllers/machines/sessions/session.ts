// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Keeps one Talos API session with every connected machine, to cache the machine's resources.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { type FactsOf, one, unread } from "../../../lib/cosi/inputs.ts";
import { type Plan, wait } from "../../../lib/cosi/plan.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { ClusterMachineConfig } from "../../../resources/config/machine_config.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { LinkStatus } from "../../../resources/link/link.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { ClusterReason } from "../../../resources/reasons/cluster.ts";
import { TalosSession } from "../../../resources/talos/talos_session.ts";
import type { TalosTarget } from "../../../talos/target.ts";
import { TARGET_INPUTS, targetOf } from "../../shared/talos_target.ts";

/** Watches machines and caches their resources. */
export interface TalosCachePort {
  /** Starts a session. A different boot, address or cluster replaces the existing session. */
  follow(target: TalosTarget): void;
  /** Ends the session and keeps the cached resources. */
  pause(machineId: string): void;
  /** Ends the session and deletes the cached resources. */
  forget(machineId: string): Promise<void>;
}

/** The desired state of the session. */
export type SessionAction =
  | { readonly kind: "follow"; readonly target: TalosTarget }
  | { readonly kind: "pause" };

const INPUTS = {
  ...TARGET_INPUTS,
  /**
   * The machine's WireGuard peer. After a server restart the tunnel has no peer yet, and a
   * connection attempt would fail.
   */
  peer: one(LinkStatus),
};

/** The inputs of the decision, besides the Machine. */
export type SessionFacts = FactsOf<typeof INPUTS>;

/** Creates the controller. Cached resources are deleted before their Machine can be destroyed. */
export function talosSessionController(
  { talosCache }: { readonly talosCache: TalosCachePort },
): Controller {
  return defineController({
    name: "talos.SessionController",
    actsWhileReadOnly: true,
    primary: Machine,
    // The configuration only triggers a reconcile: once it exists, the cluster has credentials.
    inputs: { ...INPUTS, config: unread(one(ClusterMachineConfig)) },
    output: TalosSession,
    plan: planTalosSession,
    act: (machine, action) => {
      if (action.kind === "follow") talosCache.follow(action.target);
      else talosCache.pause(machine.metadata.id);
      return Promise.resolve();
    },
    finalize: (machine) => talosCache.forget(machine.metadata.id),
  });
}

/** Decides whether the machine has a session, and with which credentials. */
export function planTalosSession(
  machine: Resource<typeof Machine>,
  facts: SessionFacts,
): Plan<typeof TalosSession, SessionAction> {
  if (machine.spec.managementAddress === "") {
    return wait(ClusterReason.WaitingForDependency("the machine's tunnel address"));
  }
  const target = targetOf(machine, facts);
  const hasCredentials = target.credentials !== undefined;
  const isReachable = machine.spec.connected && facts.peer?.spec.nodePublicKey === target.boot;
  return {
    kind: "write",
    action: isReachable ? { kind: "follow", target } : { kind: "pause" },
    spec: {
      address: target.address,
      cluster: hasCredentials ? facts.clusterMachine?.metadata.labels[LABEL_CLUSTER] ?? "" : "",
      certificateFingerprint: hasCredentials ? sha256(target.credentials?.crt ?? "") : "",
    },
  };
}

function sha256(text: string): string {
  return createHash("sha256").update(text).digest("hex");
}
