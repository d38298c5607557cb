// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Refuses to wipe etcd where the steps after the wipe are not known to work. They depend on how Talos
 * reports a control plane without data, which has changed between its minor versions, and on
 * whether it then waits for a bootstrap.
 *
 * @module
 */

import { hasEtcdControllers, isUnknownTalos } from "../../../resources/talos/minors.ts";
import { etcdSettingsOf } from "../../../talos/config/documents.ts";
import { documentsOf } from "../../config/config_text.ts";
import type { ReachableMachine, SurveyedMachine } from "./survey.ts";

const BY_HAND = 'get a talosconfig with "batuta ctl cluster export CLUSTER --to DIRECTORY" and ' +
  'the snapshot with "batuta backup open", run "talosctl reset --graceful=false --reboot ' +
  '--system-labels-to-wipe EPHEMERAL" (ETCD if etcd has its own volume) on each control plane, and then ' +
  '"talosctl bootstrap --recover-from SNAPSHOT" on one';

/**
 * Why a restore or a recovery must not begin. Control planes that all wait for a bootstrap have shown
 * the state that it needs, and have nothing to lose.
 */
export function whyNoRestore(seen: readonly SurveyedMachine[]): string | undefined {
  const reachable = seen.filter((each): each is ReachableMachine => each.state !== "away");
  if (reachable.every(({ state }) => state === "empty")) return undefined;
  const unknown = reachable.find(({ talosVersion = "" }) => isUnknownTalos(talosVersion));
  if (unknown !== undefined) {
    return `${unknown.id} runs Talos ${unknown.talosVersion}, which this release of Batuta does not ` +
      `know, so etcd might be wiped and not start again: upgrade Batuta, or ${BY_HAND}`;
  }
  // With this flag, Talos starts an empty member by itself instead of waiting for a bootstrap.
  const manual = reachable.find(({ config = "" }) =>
    "initial-cluster" in etcdSettingsOf(documentsOf(config) ?? []).extraArgs
  );
  if (manual !== undefined) {
    return `${manual.id} has the etcd flag initial-cluster, so it would not wait for the restored ` +
      "data after its wipe: remove the flag from its config patch first";
  }
  const silent = reachable.find(({ state, talosVersion = "", hasMembershipStatus }) =>
    state === "data" && hasEtcdControllers(talosVersion) && !hasMembershipStatus
  );
  return silent &&
    `${silent.id} reports no EtcdMembershipStatus, so etcd might be wiped and not start again: ` +
      `correct its etcd settings and addresses, or power it off and continue without it, or ${BY_HAND}`;
}
