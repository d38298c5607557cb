// SPDX-License-Identifier: AGPL-3.0-or-later

/** Stores an arriving cluster as a locked import. A repeated call writes what is missing. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { retryOnConflict } from "../../../lib/base/retry.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import {
  decoded,
  listResources,
  peekResource,
  putResource,
  type StateView,
} from "../../../lib/cosi/typed.ts";
import type { MovedCluster } from "../../../proto/gen/batuta/move_pb.ts";
import { adoptionTokenName } from "../../../resources/cluster/adoption.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  ClusterSecret,
  ImportedClusterSecret,
} from "../../../resources/cluster/cluster_identity.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { ConfigSecret, secretNameOf } from "../../../resources/config/config_secret.ts";
import { MachineAssignment } from "../../../resources/config/machine_assignment.ts";
import { KubernetesManifestGroupStatus } from "../../../resources/kubernetes/manifests.ts";
import {
  ANNOTATION_CLUSTER_LOCKED,
  ANNOTATION_FOR_MACHINES,
  ANNOTATION_IMPORT_IN_PROGRESS,
} from "../../../resources/labels.ts";
import { JoinToken, JoinTokenUsage } from "../../../resources/link/join_token.ts";
import { limitsOf, whyTokenIsInvalid } from "../../../resources/link/join_token_terms.ts";
import { Link, NodeUniqueToken } from "../../../resources/link/link.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { ClusterReleaseStatus } from "../../../resources/release/cluster_release_status.ts";
import { guardedAnnotations } from "../../api/cluster_lock.ts";
import { createOverlay } from "../../api/overlay.ts";
import { resourcesOf } from "./contents.ts";
import { isMachineSetting } from "./target_report.ts";
import type { Arrival } from "./translate.ts";

/** The controllers that take over the outputs which move. */
const OWNERS: ReadonlyMap<string, string> = new Map([
  [NodeUniqueToken.type, "link.NodeTokenController"],
  [KubernetesManifestGroupStatus.type, "kubernetes.ManifestGroupStatusController"],
  [ClusterReleaseStatus.type, "release.ClusterReleaseStatusController"],
]);

/** Throws unless the resources are those of the named cluster. */
export function requireOwnResources(name: string, arrivals: readonly Arrival[]): void {
  const alone = createOverlay({ peek: () => undefined, snapshot: () => [] });
  for (const { resource } of arrivals) alone.put(resource);
  if (arrivals[0]?.type === Cluster && resourcesOf(alone, name).length === arrivals.length) return;
  throw new CodedError(
    "invalidArgument",
    `Cannot receive cluster "${name}": the request lacks the Cluster, or has resources of another one`,
  );
}

/** Creates or extends the join token that admits only the cluster's machines. */
async function writeJoinToken(
  state: StateCore,
  cluster: string,
  machines: readonly string[],
): Promise<string> {
  const name = adoptionTokenName(cluster);
  const stored = listResources(state, JoinToken).find(({ spec }) => spec.name === name);
  const problem = stored && whyTokenIsInvalid(stored.spec, Date.now());
  if (problem !== undefined) {
    throw new CodedError(
      "failedPrecondition",
      `The target's join token "${name}" ${problem}; delete it with "batuta ctl jointoken delete"`,
    );
  }
  const id = stored?.metadata.id ?? crypto.getRandomValues(new Uint8Array(24)).toHex();
  const all = new Set([...(stored && limitsOf(stored.metadata).machines) ?? [], ...machines]);
  const annotations = { [ANNOTATION_FOR_MACHINES]: [...all].join() };
  await putResource(state, JoinToken, { id, spec: stored?.spec ?? { name }, annotations });
  return id;
}

/** The digest of a manifest group names the versions of its secrets, which start again here. */
function localDigest(state: StateView, { resources }: MovedCluster, digest: string): string {
  const versions = new Map(
    resources.filter(({ type }) => type === ConfigSecret.type).map((secret) => {
      const local = state.peek(refOf(ConfigSecret, secret.id))?.metadata.version;
      return [`${secretNameOf(secret)}@${secret.version}`, `${secretNameOf(secret)}@${local}`];
    }),
  );
  return digest.replace(/\S+@\d+/g, (used) => versions.get(used) ?? used.replace(/\d+$/, "0"));
}

function contentOf(state: StateView, cluster: MovedCluster, { type, resource }: Arrival) {
  const { metadata, spec } = decoded(type, resource);
  if (type === Cluster) {
    const annotations = {
      ...metadata.annotations,
      [ANNOTATION_CLUSTER_LOCKED]: "",
      [ANNOTATION_IMPORT_IN_PROGRESS]: "",
      [SETTINGS.endpoint.key]: cluster.endpoint,
    };
    return { ...metadata, spec, annotations: guardedAnnotations({ ...metadata, annotations }) };
  }
  if (type !== KubernetesManifestGroupStatus) return { ...metadata, spec };
  const status = decoded(KubernetesManifestGroupStatus, resource).spec;
  const [sha256, appliedSha256] = [status.sha256, status.appliedSha256].map((digest) =>
    localDigest(state, cluster, digest)
  );
  return { ...metadata, spec: { ...status, sha256, appliedSha256 } };
}

/** The engine deletes an output that has no primary. */
async function untilMachineExists(
  state: StateCore,
  id: string,
  signal: AbortSignal,
): Promise<void> {
  for await (const _ of await state.watch(refOf(Machine, id), { signal })) {
    if (peekResource(state, Machine, id) !== undefined) return;
  }
  signal.throwIfAborted();
}

/** Writes the cluster. Its ClusterMove must exist. */
export async function storeCluster(
  state: StateCore,
  cluster: MovedCluster,
  arrivals: readonly Arrival[],
  signal: AbortSignal,
): Promise<void> {
  const { name, secrets } = cluster;
  const machines = arrivals.filter(({ type }) => type === Link).map(({ resource }) =>
    resource.metadata.id
  );
  const tokenId = await writeJoinToken(state, name, machines);
  if (peekResource(state, ClusterSecret, name) === undefined) {
    await putResource(state, ImportedClusterSecret, { id: name, spec: { data: secrets } });
  }
  for (const arrival of arrivals) {
    const { type, resource: { metadata } } = arrival;
    const { id } = metadata;
    // A write of a secret may have been in flight, and the controller may create its status first.
    const isReplaced = type === MachineAssignment
      ? peekResource(state, Link, id) === undefined
      : type === ConfigSecret || type === ClusterReleaseStatus || isMachineSetting(arrival);
    if (state.peek(metadata) !== undefined && !isReplaced) continue;
    if (type === Link) await putResource(state, JoinTokenUsage, { id, spec: { tokenId } });
    if (type === NodeUniqueToken) await untilMachineExists(state, id, signal);
    await retryOnConflict(() =>
      putResource(state, type, contentOf(state, cluster, arrival), OWNERS.get(type.type))
    );
  }
}
