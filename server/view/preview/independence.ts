// SPDX-License-Identifier: AGPL-3.0-or-later

/** Warns of a change after which a cluster does not boot without the server. @module */

import type { Reason } from "../../../lib/base/reason.ts";
import { documentsOf } from "../../../controllers/config/config_text.ts";
import {
  type BootFacts,
  bootFactsOf,
  runningFactsOf,
} from "../../../controllers/safety/independence/boot_facts.ts";
import {
  findDependencies,
  isUnverified,
} from "../../../controllers/safety/independence/dependencies.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { SiteRevision } from "../../../resources/site/site.ts";
import { encryptedVolumes, isServerKey } from "../../../talos/config/encryption.ts";
import type { Configs } from "./configs.ts";
import { changesToTypes, counted, type Effect, type PreviewContext, readerOf } from "./context.ts";
import type { Difference } from "./differences.ts";
import { readApiServer } from "../../../controllers/safety/independence/api_servers.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";

/** Expects the new configurations in the overlay. */
export async function predictDependencies(
  context: PreviewContext,
  configs: Pick<Configs, "patchText">,
  differences: readonly Difference[],
): Promise<Effect[]> {
  const found: (Difference & Pick<Reason, "code" | "message">)[] = [];
  for (const each of differences) {
    found.push(...(await findAdded(context, each)).map((reason) => ({ ...each, ...reason })));
  }
  const groups = Map.groupBy(found, ({ cluster, message }) => `${cluster} ${message}`);
  return [
    ...groups.values().flatMap((same) => {
      const members = same.flatMap((each) => each.members);
      return same.slice(0, 1).map(({ cluster, code, message }) => ({
        ref: refOf(Cluster, cluster),
        machines: members.map(({ metadata }) => metadata.id),
        text: `${counted(members)} ${
          isUnverified({ code }) ? "may" : "will"
        } not boot without the server: ${message}.`,
      }));
    }),
    ...warnOfEncryption(context, configs),
  ];
}

/** The members of a difference have equal changed lines, so the first stands for all. */
async function findAdded(
  context: PreviewContext,
  { cluster, members, error }: Difference,
): Promise<Reason[]> {
  const { before, after } = context;
  const id = members[0]?.metadata.id ?? "";
  const old = peekResource(before, ClusterMachineConfigStatus, id)?.spec;
  const data = peekResource(after, ClusterMachineConfig, id)?.spec.data;
  if (error || !old?.redactedCurrentMachineConfig || !data) return [];
  const serverUrls = listResources(after, SiteRevision).flatMap(({ spec }) => spec.builtIn);
  const ids = listResources(before, ClusterMachine, {
    [LABEL_CLUSTER]: cluster,
    [LABEL_CONTROL_PLANE_ROLE]: "",
  }).map(({ metadata }) => metadata.id);
  const reasonsOf = async (factsOf: (id: string) => BootFacts | undefined): Promise<Reason[]> => {
    const running = factsOf(id);
    const apiServers = await Promise.all(
      ids.map((each) => readApiServer(each, readerOf(before), factsOf(each))),
    );
    return running ? findDependencies({ running, apiServers }, serverUrls) : [];
  };
  const known = await reasonsOf((each) =>
    runningFactsOf(peekResource(before, ClusterMachineConfigStatus, each))
  );
  const planned = await reasonsOf((each) =>
    bootFactsOf(
      new TextDecoder().decode(peekResource(after, ClusterMachineConfig, each)?.spec.data),
    )
  );
  return planned.filter(({ message }) => !known.some((each) => each.message === message));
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
