// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Sets and removes the labels and taints of a worker's applied configuration that the NodeRestriction
 * admission plugin forbids its kubelet to change.
 *
 * They stay in the configuration. Talos updates the Node in one request, which it retries, and which
 * is admitted once these parts no longer differ.
 *
 * @module
 */

import type { Clock } from "../../lib/base/clock.ts";
import { codeOf, formatError } from "../../lib/base/errors.ts";
import { type Controller, defineController } from "../../lib/cosi/controller.ts";
import {
  type FactsOf,
  group,
  one,
  quiet,
  type ReaderOf,
  readInputs,
  unread,
} from "../../lib/cosi/inputs.ts";
import { type Plan, type Wait, wait } from "../../lib/cosi/plan.ts";
import type { Resource } from "../../lib/cosi/resource.ts";
import type {
  LabelsAndTaints,
  NodeMetadataCalls,
} from "../../adapters/kubernetes/node_metadata.ts";
import type { KubernetesTarget } from "../../adapters/kubernetes/target.ts";
import { ClusterMachine, ClusterMachineIdentity } from "../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../resources/config/machine_config.ts";
import { NodeMetadataStatus } from "../../resources/kubernetes/nodes.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../resources/labels.ts";
import { MachineDisruption } from "../../resources/maintenance/disruption.ts";
import { findHold } from "../../resources/maintenance/hold.ts";
import { ClusterReason } from "../../resources/reasons/cluster.ts";
import { parseDocuments } from "../../talos/config/documents.ts";
import {
  formatTaint,
  type NodeMetadata,
  nodeMetadataOf,
  restrictedOf,
} from "../../talos/config/node_metadata.ts";
import { findKubernetesTarget, KUBERNETES_TARGET_INPUTS } from "../shared/kubernetes_target.ts";
import { isHidden } from "../safety/config_risk/fields.ts";
import { appliedOf, isApplied } from "../safety/config_risk/machine_facts.ts";
import { summarizeRedacted } from "../safety/config_risk/summary.ts";
import { ACCEPTANCE } from "../safety/risk_decision.ts";
import { type NodeMetadataFacts, planNodeMetadata } from "./node_metadata_plan.ts";
import { findWriteBlocker } from "./write_blocker.ts";
import { HOLDS } from "../shared/holds.ts";

interface Ports {
  readonly kubernetes: NodeMetadataCalls;
  readonly clock: Pick<Clock, "nowMs">;
}

/** These inputs are read only for a worker that has such labels or taints. */
const DETAILS = {
  identity: one(ClusterMachineIdentity),
  acceptance: ACCEPTANCE,
  disruption: one(MachineDisruption),
  config: quiet(one(ClusterMachineConfig)),
  setNode: quiet(one(MachineSetNode)),
  holds: quiet(HOLDS),
};

const INPUTS = {
  applied: one(ClusterMachineConfigStatus),
  current: one(NodeMetadataStatus),
  details: unread(group(DETAILS)),
  api: unread(quiet(group(KUBERNETES_TARGET_INPUTS))),
};

type Member = Resource<typeof ClusterMachine>;
type Found =
  | Wait
  | NodeMetadataFacts & { readonly kind: "node"; readonly target: KubernetesTarget };

const REQUEUE = { retryAfterMs: 2_000 };
/** Saves parsing the configurations of a fleet that has no taints and no restricted labels. */
const MAY_BE_RESTRICTED = /[tT]aints:|(?:kubernetes|k8s)\.io\/[\w.-]+"?:(?:\s|$)/;

export function nodeMetadataController(ports: Ports): Controller {
  return defineController({
    name: "kubernetes.NodeMetadataController",
    primary: ClusterMachine,
    inputs: INPUTS,
    output: NodeMetadataStatus,
    gather: async (machine, reader, { inputs, signal }) => ({
      found: await gatherFacts(ports, machine, inputs, reader, signal),
    }),
    plan: (
      { metadata: { labels } },
      { found },
    ): Plan<typeof NodeMetadataStatus, LabelsAndTaints> => {
      if (found === undefined) return { kind: "destroy", reason: "Talos sets all labels itself" };
      return found.kind === "wait" ? found : { ...planNodeMetadata(found), labels };
    },
    act: async (_machine, change, { facts: { found }, signal }) => {
      if (found?.kind !== "node") return;
      await ports.kubernetes.patchNodeMetadata(found.target, change, { signal });
    },
  });
}

function textsOf({ labels, taints }: NodeMetadata): string[] {
  return [...Object.values(labels), ...taints.map(formatTaint)];
}

async function gatherFacts(
  { kubernetes, clock }: Ports,
  machine: Member,
  { applied, current }: FactsOf<typeof INPUTS>,
  reader: ReaderOf<typeof INPUTS>,
  signal: AbortSignal,
): Promise<Found | undefined> {
  const { id, labels } = machine.metadata;
  if (applied === undefined || LABEL_CONTROL_PLANE_ROLE in labels) return undefined;
  const { drift, gate, plannedTaints } = applied.spec;
  // A worker must not get restricted labels by changing its own configuration.
  const text = drift?.applied ?? applied.spec.redactedCurrentMachineConfig;
  if (current === undefined && !MAY_BE_RESTRICTED.test(text)) return undefined;
  const owned = current?.spec ?? { labels: [], taints: [], disruptionTicket: "" };
  const shown = restrictedOf((drift ? summarizeRedacted(text) : appliedOf(applied)).node);
  if (textsOf(shown).length + owned.labels.length + owned.taints.length === 0) return undefined;

  const details = { ...await readInputs(DETAILS, machine, reader), nowMs: clock.nowMs() };
  const { identity, config, holds, setNode, nowMs } = details;
  const restoreHold = findHold(holds, "trustState", { machine: id })?.blocker;
  if (restoreHold !== undefined) return wait(restoreHold, REQUEUE);
  const pending = (what: string): Wait => wait(ClusterReason.WaitingForDependency(what), REQUEUE);
  const hasSecrets = textsOf(shown).some(isHidden);
  if (text === "" || hasSecrets && !(config && isApplied(config.spec.data, applied))) {
    return pending("the machine's configuration");
  }
  const target = await findKubernetesTarget(labels[LABEL_CLUSTER] ?? "", reader);
  if (target === undefined || !identity?.spec.nodename) return pending("the machine's Node");
  try {
    const node = await kubernetes.readNodeMetadata(target, identity.spec.nodename, { signal });
    if (node === undefined) return pending("the machine's Node");
    return {
      kind: "node",
      target,
      node,
      owned,
      nowMs,
      wanted: hasSecrets
        ? restrictedOf(nodeMetadataOf(parseDocuments(new TextDecoder().decode(config?.spec.data))))
        : shown,
      setsLabels: applied.spec.setsNodeLabels,
      unplanned: shown.taints.filter((taint) => !plannedTaints.includes(formatTaint(taint))),
      acceptance: details.acceptance,
      disruption: details.disruption?.spec,
      // A change that the machine has received is completed, also during a pause.
      writeBlocker: gate ? undefined : findWriteBlocker(details)?.reason,
      drainBlocker: findHold(holds, "start", {
        nowMs,
        machine: id,
        operation: "config",
        node: setNode?.metadata,
      })
        ?.blocker,
    };
  } catch (error) {
    if (codeOf(error) !== "unavailable") throw error;
    return wait(ClusterReason.KubernetesAPINotReady(formatError(error)), REQUEUE);
  }
}
