// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the parts of a pending configuration change that the health checks would not see. @module */

import { createHash } from "node:crypto";
import type { Resource } from "../../cosi/resource.ts";
import type { DeferredChange } from "../../proto/gen/batuta/verification_pb.ts";
import type { ClusterMachineStatus } from "../../resources/cluster/cluster_machine_status.ts";
import {
  changesBetween,
  readSettings,
  type SettingChange,
  type Settings,
} from "../../talos/config/effects/settings.ts";
import { REDACTED_VALUE } from "../../talos/config/schema/scalars.ts";
import { isEtcdMember } from "../cluster/etcd_health.ts";
import { redactedText } from "../config/apply/config_text.ts";

/** A machine that waits in a rollout is reconciled at each step of every other machine. */
const KNOWN = new WeakMap<
  Uint8Array,
  { readonly applied: string; readonly changes: SettingChange[] }
>();

/**
 * The changed settings that need a probe or a canary reboot.
 *
 * @param applied The redacted text of the configuration that the machine runs, which is not `config`.
 */
export function findDeferred(config: Uint8Array, applied: string): readonly SettingChange[] {
  const known = KNOWN.get(config);
  if (known?.applied === applied) return known.changes;
  const redacted = redactedText(config);
  const desired = readSettings(redacted);
  const changes = redacted === applied
    ? secretChanges(desired)
    : changesBetween(readSettings(applied), desired)
      .filter(({ effect }) => effect.probes ?? effect.canaryReboot);
  KNOWN.set(config, { applied, changes });
  return changes;
}

/** If only secrets differ, any of them may have changed. That is enough for probes, not for a reboot. */
function secretChanges(desired: Settings): SettingChange[] {
  return [...desired].flatMap(([id, { effect: { timing, probes }, value }]) =>
    probes !== undefined && value.includes(REDACTED_VALUE)
      ? { id, effect: { timing, probes }, before: "?", after: value, isDocumentKept: true }
      : []
  );
}

/** The hash of a setting's value. */
export function hashOf(value: string): string {
  return createHash("sha256").update(value).digest("hex").slice(0, 16);
}

/** Identifies a change. Machines that get the same change have the same key. */
export function keyOf(
  { id, before, after }: Pick<DeferredChange, "id" | "before" | "after">,
): string {
  return `${id} ${before} ${after}`;
}

/** The part of a key that names the setting and its new value. */
export function targetOf(key: string): string {
  return key.replace(/ \S+( \S+)$/, "$1");
}

/** Whether a cluster keeps its Kubernetes API while a machine reboots only for a test. */
export function isDispensable(
  isControlPlane: boolean,
  statuses: readonly Resource<typeof ClusterMachineStatus>[],
): boolean {
  // A control plane that has not joined etcd yet does not help the quorum.
  return !isControlPlane || statuses.filter(isEtcdMember).length >= 3;
}

/** The changes of a verification that have not been reverted. */
export function openChanges(
  { changes }: { readonly changes: readonly DeferredChange[] },
): DeferredChange[] {
  return changes.filter(({ before, after }) => before !== after);
}
