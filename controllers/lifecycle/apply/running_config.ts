// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Takes over the configuration of a new member that already runs as a node of its cluster, such as a
 * machine that was released without a wipe and is added again.
 *
 * As in an adoption, the running configuration is recorded as the applied one. So the risk check
 * compares with what the machine runs, and the change needs a rollout slot.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { derived, one } from "../../../lib/cosi/inputs.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import type { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import type { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { TalosSessionStatus } from "../../../resources/talos/talos_session.ts";
import type { TalosApi } from "../../../talos/api.ts";
import { differences } from "../../../talos/config/adoption/compare.ts";
import { loadConfig } from "../../../talos/config/config_load.ts";
import { redactedRunningText, redactedText } from "../../config/config_text.ts";
import { wasConfigured } from "../../config/install/installation_plan.ts";
import type { ConfigAction, ConfigStatusFacts } from "../config_facts.ts";
import type { RemovalFacts } from "../removal/removal_facts.ts";
import { type ImportFacts, isBeingImported } from "./adoption_plan.ts";

/** Whether the machine has shown a certificate of its cluster. */
export const IS_AUTHENTICATED = derived(
  { session: one(TalosSessionStatus) },
  ({ session }) => LABEL_CLUSTER in (session?.metadata.labels ?? {}),
);

/** The result of {@linkcode readConfigOfNewMember}. */
export interface RunningConfigFacts {
  readonly configOfNewMember?: { readonly sha256: string; readonly redacted: string } | undefined;
}

/**
 * Reads a running configuration that differs from the first generated one. Others are not called.
 * That of a leaving machine counts even if it is equal, because only a configured machine is wiped.
 */
export async function readConfigOfNewMember(
  talos: Pick<TalosApi, "readConfiguration">,
  facts: Pick<ConfigStatusFacts, "config" | "current" | "target" | "stage"> & ImportFacts & {
    readonly isAuthenticated: boolean;
    readonly removal?: Pick<RemovalFacts, "isDetached" | "isForced"> | undefined;
  },
  signal: AbortSignal,
): Promise<RunningConfigFacts["configOfNewMember"]> {
  const { config, current, target, stage, isAuthenticated, removal } = facts;
  if (removal?.isDetached || removal?.isForced) return;
  const isUp = stage === Stage.MACHINE_STAGE_RUNNING || stage === Stage.MACHINE_STAGE_BOOTING;
  if (!isUp || !isAuthenticated || wasConfigured(current) || isBeingImported(facts)) return;
  if (target === undefined || !config?.spec.data.length) return;
  const text = await talos.readConfiguration(target, { signal });
  const redacted = text && redactedRunningText(text, config.spec.data);
  if (!text || !redacted) return;
  const changes = differences(loadConfig(redactedText(config.spec.data)), loadConfig(redacted));
  if (changes.length === 0 && removal === undefined) return;
  return { sha256: createHash("sha256").update(text).digest("hex"), redacted };
}

/** Records the running configuration; `undefined` if there is none to record. */
export function planRunningConfig(
  { metadata: { labels } }: Resource<typeof ClusterMachine>,
  { configOfNewMember, status, boot }:
    & Pick<ConfigStatusFacts, "status" | "boot">
    & RunningConfigFacts,
): Plan<typeof ClusterMachineConfigStatus, ConfigAction> | undefined {
  return configOfNewMember && {
    kind: "write",
    labels,
    spec: {
      clusterMachineConfigSha256: configOfNewMember.sha256,
      redactedCurrentMachineConfig: configOfNewMember.redacted,
      talosVersion: status?.spec.talosVersion ?? "",
      schematicId: status?.spec.schematic?.fullId ?? "",
      appliedInBoot: boot,
    },
    retryAfterMs: 0,
  };
}
