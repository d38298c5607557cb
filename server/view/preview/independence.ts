// SPDX-License-Identifier: AGPL-3.0-or-later

/** Warns of a change after which a cluster does not boot without the server. @module */

import type { Reason } from "../../../lib/base/reason.ts";
import { documentsOf } from "../../../controllers/config/config_text.ts";
import { bootFactsOf } from "../../../controllers/safety/independence/boot_facts.ts";
import { findDependencies } from "../../../controllers/safety/independence/dependencies.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { SiteRevision } from "../../../resources/site/site.ts";
import { encryptedVolumes, isServerKey } from "../../../talos/config/encryption.ts";
import type { Configs } from "./configs.ts";
import { changesToTypes, counted, type Effect, type PreviewContext } from "./context.ts";
import type { Difference } from "./differences.ts";

/** Expects the new configurations in the overlay. */
export function predictDependencies(
  context: PreviewContext,
  configs: Pick<Configs, "patchText">,
  differences: readonly Difference[],
): Effect[] {
  const found = differences.flatMap((each) =>
    findAdded(context, each).map(({ message }) => ({ ...each, message }))
  );
  const groups = Map.groupBy(found, ({ cluster, message }) => `${cluster} ${message}`);
  return [
    ...groups.values().flatMap((same) => {
      const members = same.flatMap((each) => each.members);
      return same.slice(0, 1).map(({ cluster, message }) => ({
        ref: refOf(Cluster, cluster),
        machines: members.map(({ metadata }) => metadata.id),
        text: `${counted(members)} will not boot without the server: ${message}.`,
      }));
    }),
    ...warnOfEncryption(context, configs),
  ];
}

/** The members of a difference have equal changed lines, so the first stands for all. */
function findAdded({ before, after }: PreviewContext, { members, error }: Difference): Reason[] {
  const id = members[0]?.metadata.id ?? "";
  const old = peekResource(before, ClusterMachineConfigStatus, id)?.spec;
  const data = peekResource(after, ClusterMachineConfig, id)?.spec.data;
  if (error || !old?.redactedCurrentMachineConfig || !data) return [];
  const serverUrls = listResources(after, SiteRevision).flatMap(({ spec }) => spec.builtIn);
  const reasonsOf = (text: string): Reason[] => {
    const running = bootFactsOf(text);
    return running ? findDependencies({ running }, serverUrls) : [];
  };
  const known = reasonsOf(old.redactedCurrentMachineConfig).map(({ message }) => message);
  return reasonsOf(new TextDecoder().decode(data)).filter(({ message }) =>
    !known.includes(message)
  );
}

/** A new cluster has no configurations yet, so its patches tell whether it gets a second key. */
function warnOfEncryption(
  context: PreviewContext,
  { patchText }: Pick<Configs, "patchText">,
): Effect[] {
  const { before, after } = context;
  return changesToTypes(context, Cluster).flatMap(({ ref }) => {
    const isEncrypted = peekResource(after, Cluster, ref.id)?.spec.features?.diskEncryption;
    if (!isEncrypted || before.peek(ref) !== undefined) return [];
    const hasOtherKey = listResources(after, ConfigPatch, { [LABEL_CLUSTER]: ref.id })
      .flatMap((patch) => [...encryptedVolumes(documentsOf(patchText(patch)) ?? []).values()])
      .some((keys) => !keys.every(isServerKey));
    const text = "The cluster will not boot without the server, because only the server's KMS " +
      'unlocks its disks. "cluster create --tpm" or a patch adds the TPM as a second key slot.';
    return hasOtherKey ? [] : [{ ref, text }];
  });
}
