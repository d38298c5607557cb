// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Plans how a managed cluster takes a node that has joined it without the server.
 *
 * A patch of its own keeps the node's settings. The server records the running configuration, so any
 * remaining difference, such as an older version, is an ordinary change with its risks and guards.
 *
 * @module
 */

import { CodedError } from "../../../lib/base/errors.ts";
import { oneLine } from "../../../lib/base/words.ts";
import type { Metadata, Resource } from "../../../lib/cosi/resource.ts";
import { draftOf, findResource, newMetadata } from "../../../lib/cosi/typed.ts";
import { maskValues } from "../../../lib/lang/secret_references.ts";
import type { Change } from "../../../proto/gen/batuta/preview_pb.ts";
import type { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterConfigVersion } from "../../../resources/cluster/cluster_identity.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { isControlPlane } from "../../../resources/cluster/machine_set_rules.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { managerOf } from "../../../resources/git_sources/managed.ts";
import {
  ANNOTATION_FROM_TEMPLATE,
  LABEL_CLUSTER,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { findHold } from "../../../resources/maintenance/hold.ts";
import { ExtensionsConfiguration } from "../../../resources/talos/extensions.ts";
import { extensionsIdOf } from "../../../resources/templates/ids.ts";
import { type AdoptionPlan, planAddition } from "../../../talos/config/adoption/plan.ts";
import { parseContract } from "../../../talos/config/contract.ts";
import { applyChange } from "../plan/change_set.ts";
import { ownPatchId, readClusterPatches } from "./cluster_patches.ts";
import { type ReadNode, roleOf } from "./nodes.ts";
import { hasFactory } from "./prepare.ts";
import { formatSettings } from "./print.ts";
import { type Adoption, partsOf, patchResourceOf, setOf } from "./resources.ts";
import type { AdoptingServer } from "./server.ts";
import { type DerivedSetting, deriveSettings } from "./settings.ts";

/** A managed cluster, with the members that answered. */
export interface AddingCluster extends Pick<AdoptingServer, "state" | "channel"> {
  readonly cluster: Resource<typeof Cluster>;
  readonly members: readonly ReadNode[];
  /** The values by name. Each plan adds its new ones. */
  readonly secrets: Map<string, string>;
}

/** The plan for one node. */
export interface Addition {
  readonly node: ReadNode;
  readonly text: string;
  readonly secrets: ReadonlyMap<string, string>;
  readonly changes: readonly Change[];
}

function refusal(reason: string): CodedError {
  return new CodedError("failedPrecondition", reason);
}

function checkCluster(
  { metadata, spec }: Resource<typeof Cluster>,
  node: ReadNode,
  isListed: boolean,
): void {
  const hold = findHold({ cluster: metadata }, "modify");
  if (hold !== undefined) throw refusal(hold.blocker.message);
  if (spec.features?.diskEncryption) {
    throw refusal("the cluster encrypts its disks; reset the node, and add it as a new machine");
  }
  const hasDefinition = Boolean(managerOf(metadata)) ||
    ANNOTATION_FROM_TEMPLATE in metadata.annotations;
  if (hasDefinition && !isListed) {
    throw refusal(
      `the next sync would wipe it; add machine ${node.id} to the cluster's template first`,
    );
  }
}

/** The settings that the node runs, and would lose with those of its machine set. */
async function findOwnSettings(
  { state, cluster }: AddingCluster,
  plan: AdoptionPlan<ReadNode>,
  machineId: string,
  set: Metadata | undefined,
): Promise<DerivedSetting[]> {
  const extensionsOf = (labels: Record<string, string>) =>
    findResource(state, ExtensionsConfiguration, extensionsIdOf(labels));
  const extensions = await extensionsOf({ [LABEL_MACHINE_SET]: set?.id ?? "" }) ??
    await extensionsOf({ [LABEL_CLUSTER]: cluster.metadata.id });
  const annotations = { ...cluster.metadata.annotations, ...set?.annotations };
  const isInherited = ({ name, items }: DerivedSetting): boolean =>
    name === "extensions"
      ? items.every((item) => extensions?.spec.extensions.includes(item))
      : annotations[SETTINGS[name].key] === items.join(" ");
  const narrowest = new Map(
    deriveSettings(plan, await hasFactory(state)).map((each) => [each.name, each]),
  );
  return [...narrowest.values()].filter((each) => !isInherited(each)).map((each) => ({
    ...each,
    machineId,
  }));
}

function formatAddition(adoption: Adoption, node: ReadNode, set: string): string {
  const { patches, notes, talosVersion, kubernetesVersion } = adoption;
  const details = [
    `It runs Talos ${talosVersion} and Kubernetes ${kubernetesVersion}`,
    ...patches.map(({ isPreparation, shown }) =>
      `Config patch ${ownPatchId(node.id, isPreparation)}:\n${shown.trimEnd().replace(/^/gm, "  ")}`
    ),
    ...formatSettings(adoption),
    ...notes.map(({ message }) => `Not carried over: ${oneLine(message)}`),
  ];
  return `${node.name} (${node.address}) joins ${set}\n${details.join("\n").replace(/^/gm, "  ")}`;
}

/**
 * Plans the addition of a node. One that a user has listed in a machine set stays in that set.
 *
 * @throws CodedError `failedPrecondition` with the reason why the node cannot be added.
 */
export async function prepareAddition(
  target: AddingCluster,
  node: ReadNode,
  join: string,
): Promise<Addition> {
  const { state, cluster, members, secrets } = target;
  const name = cluster.metadata.id;
  const listed = await findResource(state, MachineSetNode, node.id);
  checkCluster(cluster, node, listed !== undefined);
  const controlPlane = members.find((each) => roleOf(each) === "controlplane");
  if (controlPlane === undefined) throw refusal("no control plane was read; add one to --nodes");
  const version = await findResource(state, ClusterConfigVersion, name);
  if (version === undefined) throw refusal("the cluster has no version contract yet; try again");
  const setId = listed?.metadata.labels[LABEL_MACHINE_SET] ?? setOf(name, roleOf(node));
  const set = await findResource(state, MachineSet, setId);
  if (set !== undefined && isControlPlane(set.metadata) !== (roleOf(node) === "controlplane")) {
    throw refusal(`it is a ${roleOf(node)}, but is listed in ${setId}`);
  }
  if (listed === undefined && (set?.spec.machineAllocation ?? set?.spec.machineClass)) {
    throw refusal(
      `${setId} takes its machines from a class; add machine ${node.id} to another set first`,
    );
  }
  const labels = { [LABEL_CLUSTER]: name, [LABEL_MACHINE_SET]: setId };
  const plan = planAddition(node, join, {
    controlPlane,
    contract: parseContract(version.spec.version),
    given: await readClusterPatches(state, { id: node.id, labels }, secrets),
    // Every name stays taken, and no value is shared, because its secret may have a newer one.
    secretNames: new Map([...secrets.keys()].map((taken) => [`$(secret:${taken})`, taken])),
  });
  if (plan.blockers.length > 0) {
    throw refusal(
      maskValues(plan.blockers.map(({ message }) => message).join("; "), [...secrets.values()]),
    );
  }
  const adoption: Adoption = {
    ...plan,
    name,
    given: [],
    release: plan.talosVersion,
    secrets: new Map([...plan.secrets].filter(([secret]) => !secrets.has(secret))),
    settings: await findOwnSettings(target, plan, node.id, set?.metadata),
    podAdminChoice: undefined,
  };
  for (const [secret, value] of adoption.secrets) secrets.set(secret, value);
  const patches = plan.patches.map((patch) => ({
    ...patchResourceOf(name, patch),
    id: ownPatchId(node.id, patch.isPreparation),
  }));
  const others = partsOf({ ...adoption, patches: [] }).filter(({ type }) =>
    type !== MachineSet || set === undefined
  );
  const changes = [...patches, ...others].map(({ type, id, content }) => {
    const stored = type === MachineSetNode ? listed?.metadata : undefined;
    const kept = stored &&
      { labels: stored.labels, annotations: { ...content.annotations, ...stored.annotations } };
    return applyChange(draftOf(type, newMetadata(type, id), { ...content, ...kept }));
  });
  return { node, changes, secrets: adoption.secrets, text: formatAddition(adoption, node, setId) };
}
