// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds why this server cannot take a cluster over. @module */

import { equals } from "@bufbuild/protobuf";
import { codeOf, formatError } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import { VERSION } from "../../../lib/base/version.ts";
import { RawResource } from "../../../lib/cosi/state/raw_resource.ts";
import { listResources, peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import type { MovedCluster } from "../../../proto/gen/batuta/move_pb.ts";
import { CATALOGUE } from "../../../resources/catalogue.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMove } from "../../../resources/cluster/handover.ts";
import { LoadBalancerConfig } from "../../../resources/cluster/cluster_endpoint.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { DEFINITION } from "../../../resources/cluster/move_rules.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { MachineAssignment } from "../../../resources/config/machine_assignment.ts";
import { LABEL_MACHINE } from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { MachineRevocation } from "../../../resources/link/admission.ts";
import { MachineClass } from "../../../resources/machine/machine.ts";
import { isTunnelUrl } from "../../../talos/config/detach.ts";
import type { Decompressor } from "../../api/compression/dictionary.ts";
import { createContentChecks } from "../../api/content_checks.ts";
import { createOverlay } from "../../api/overlay.ts";
import { resourcesOf } from "./contents.ts";
import type { Arrival } from "./translate.ts";
import { assessRisks } from "../../../controllers/safety/risk_decision.ts";
import { RiskVerdict } from "../../../proto/gen/batuta/risk_pb.ts";
import { describeRisk, RiskAcknowledgement } from "../../../resources/risk/risk.ts";
import { findInheritance } from "../../orphans/inheritance.ts";

/** The parts of the server that decide whether a cluster fits. */
export interface TargetFacts {
  readonly state: StateView;
  readonly portRange: { readonly first: number; readonly last: number };
  readonly decompressor: Pick<Decompressor, "decompress">;
}

function* findPortClash(
  { state, portRange }: TargetFacts,
  { name, endpoint }: MovedCluster,
): Generator<string> {
  if (!isTunnelUrl(endpoint)) return;
  const port = Number(URL.parse(endpoint)?.port);
  const what = `the cluster's endpoint is port ${port} of the load balancer`;
  const holder = listResources(state, LoadBalancerConfig).find(({ spec }) =>
    Number(spec.bindPort) === port
  );
  if (holder !== undefined) {
    yield `${what}, which cluster "${holder.metadata.id}" has on the target: set up a VIP or a DNS name, and run "${sh`batuta ctl cluster set ${name} --control-plane-endpoint URL`}"`;
  } else if (!(port >= portRange.first && port <= portRange.last)) {
    yield `${what}: add it to loadBalancer.portRange on the target`;
  }
}

/** A machine's own settings stay on a server that it leaves, and are replaced when it returns. */
export function isMachineSetting({ type, resource }: Arrival): boolean {
  return DEFINITION.machine.includes(type) || type === MachineAssignment ||
    DEFINITION.label.includes(type) && LABEL_MACHINE in resource.metadata.labels;
}

function findClash(state: StateView, arrival: Arrival): string | undefined {
  const { type, resource } = arrival;
  const { id, labels } = resource.metadata;
  const stored = state.peek(resource.metadata);
  if (type === Link && peekResource(state, MachineRevocation, id)) {
    return `machine ${id} is revoked on the target: run "${sh`batuta ctl machine readmit ${id}`}" there`;
  }
  if (stored === undefined) return undefined;
  if (
    isMachineSetting(arrival) && stored.metadata.labels[LABEL_MACHINE] === labels[LABEL_MACHINE]
  ) return undefined;
  if (type === Link || type === MachineSetNode) {
    return `the target already has a machine with the UUID ${id}: delete it there, if it is the same machine`;
  }
  if (type !== MachineClass) {
    return `the target already has ${type.type} "${id}": rename or delete one of them`;
  }
  return equals(type.schema, stored.decode(type.schema), resource.decode(type.schema))
    ? undefined
    : `machine class "${id}" differs between the servers: make them equal`;
}

/** Validates the resources as those of a new cluster, apart from what no client could create. */
function* findInvalid(
  { state, decompressor }: TargetFacts,
  name: string,
  arrivals: readonly Arrival[],
): Generator<string> {
  const overlay = createOverlay(state);
  const check = createContentChecks(CATALOGUE, overlay, decompressor, true);
  for (const { type, resource } of arrivals) {
    const { [SETTINGS.podAdmin.key]: _, ...annotations } = resource.metadata.annotations;
    const draft = new RawResource({ ...resource.metadata, annotations }, resource.protoSpec);
    try {
      if (type !== MachineSetNode && type !== MachineAssignment) {
        check("create", draft.metadata, draft);
      }
    } catch (error) {
      if (codeOf(error) === undefined) throw error;
      yield `the target refuses a resource: ${formatError(error)}`;
    }
    overlay.put(resource);
  }
  const sent = new Set(arrivals.map(({ resource }) => resource));
  for (const { metadata: { type, id } } of new Set(resourcesOf(overlay, name)).difference(sent)) {
    yield `${type} "${id}" on the target would apply to the cluster: delete it there`;
  }
}

function findInherited(state: StateView, cluster: string): string[] {
  const risk = findInheritance(state, cluster, { nowMs: Date.now(), isAdmin: true });
  const acknowledged = state.snapshot(RiskAcknowledgement).map(({ metadata }) => metadata.id);
  const acceptance = { cluster, acknowledged };
  return assessRisks(risk ? [{ risk, machines: [] }] : [], acceptance)
    .filter(({ verdict }) => verdict !== RiskVerdict.ACKNOWLEDGED)
    .map((each) => `on the target, ${describeRisk(each)}`);
}

/** Checks a cluster of which nothing is stored yet. */
export function findTargetBlockers(
  facts: TargetFacts,
  cluster: MovedCluster,
  arrivals: readonly Arrival[],
): string[] {
  const { state } = facts;
  const { name, serverVersion } = cluster;
  if (serverVersion !== VERSION) {
    return [
      `the source runs Batuta ${serverVersion} and the target ${VERSION}: upgrade the older one`,
    ];
  }
  if (peekResource(state, Cluster, name) ?? peekResource(state, ClusterMove, name)) {
    return [
      `the target already has a cluster "${name}", or another move of it: choose another server`,
    ];
  }
  return [
    ...new Set([
      ...findPortClash(facts, cluster),
      ...arrivals.flatMap((arrival) => findClash(state, arrival) ?? []),
      ...findInvalid(facts, name, arrivals),
      ...findInherited(state, name),
    ]),
  ];
}
