// SPDX-License-Identifier: AGPL-3.0-or-later

/** Validates writes and deletions of MachineSet and MachineSetNode resources. @module */

import { parseMachineId } from "../../lib/base/ids.ts";
import { sh } from "../../lib/base/shell.ts";
import type { Metadata, Refuse } from "../../lib/cosi/resource.ts";
import type {
  MachineSetNodeSpecSchema,
  MachineSetSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import {
  ANNOTATION_CLUSTER_LOCKED,
  ANNOTATION_MACHINE_LOCKED,
  ANNOTATION_REPLACE,
  ANNOTATION_REPLACES,
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
  LABEL_WORKER_ROLE,
} from "../labels.ts";
import { MachineClass } from "../machine/machine.ts";
import {
  defineRules,
  fixedLabels,
  hasChanged,
  onRemoval,
  onWrite,
  requireLabel,
  requireMachineId,
  type Rule,
  type RuleContext,
} from "../rules.ts";
import { isDetaching } from "./adoption.ts";
import { Cluster } from "./cluster.ts";
import { checkLastControlPlane, checkSetProtection } from "./deletion_protection.ts";
import { MachineSet, MachineSetNode } from "./machine_set.ts";
import { checkProvisionedSet } from "../provider/machine_request_rules.ts";
import { readAutoscaling } from "../provider/autoscaling.ts";
import { checkBootstrapSpec } from "../backup/backup_rules.ts";
import { checkVariableSources } from "../config/assignment_rules.ts";
import { checkImageSettings } from "../talos/upgrade_rules.ts";
import { checkSettings } from "./settings_rule.ts";
import { checkMove, isMove } from "./node_move_rules.ts";
import { checkCancellation } from "./node_removal_rules.ts";
import { checkJoining } from "./node_joining_rules.ts";

type SetRule = Rule<typeof MachineSetSpecSchema>;
type NodeRule = Rule<typeof MachineSetNodeSpecSchema>;

/** The ID suffix of a cluster's control plane set. Worker sets may not use that ID. */
const CONTROL_PLANE_SUFFIX = "-control-planes";

/** Whether a set or a node belongs to the control plane. */
export function isControlPlane({ labels }: Metadata): boolean {
  return Object.hasOwn(labels, LABEL_CONTROL_PLANE_ROLE);
}

function checkRole(metadata: Metadata, refuse: Refuse): void {
  const isWorker = Object.hasOwn(metadata.labels, LABEL_WORKER_ROLE);
  if (isControlPlane(metadata) !== isWorker) return;
  refuse(
    "metadata.labels",
    `must contain exactly one of ${LABEL_CONTROL_PLANE_ROLE} and ${LABEL_WORKER_ROLE}`,
  );
}

const checkSetLabels: SetRule = ({ metadata }, refuse) => {
  requireLabel(metadata, LABEL_CLUSTER, refuse);
  checkRole(metadata, refuse);
  const reserved = `${metadata.labels[LABEL_CLUSTER]}${CONTROL_PLANE_SUFFIX}`;
  if (!isControlPlane(metadata) && metadata.id === reserved) {
    refuse("metadata.id", "is reserved for the control plane", metadata.id);
  }
};

const checkAllocation: SetRule = ({ spec }, refuse) => {
  const { machineAllocation, machineClass } = spec;
  if (machineAllocation !== undefined && machineClass !== undefined) {
    refuse("spec.machineClass", "must not be set together with spec.machineAllocation");
  }
  const allocation = machineAllocation ?? machineClass;
  if (allocation !== undefined && allocation.name === "") {
    const field = machineAllocation === undefined ? "machineClass" : "machineAllocation";
    refuse(`spec.${field}.name`, "is required");
  }
};

const checkStrategies: SetRule = ({ metadata, spec }, refuse) => {
  const configs = [
    ["updateStrategyConfig", spec.updateStrategyConfig],
    ["deleteStrategyConfig", spec.deleteStrategyConfig],
    ["upgradeStrategyConfig", spec.upgradeStrategyConfig],
  ] as const;
  for (const [field, config] of configs) {
    const parallel = config?.rolling?.maxParallelism ?? 0;
    if (!isControlPlane(metadata) || parallel <= 1) continue;
    const path = `spec.${field}.rolling.maxParallelism`;
    refuse(path, "must be at most 1 for the control plane", parallel);
  }
};

const checkCluster: SetRule = ({ verb, metadata }, refuse, context) => {
  if (verb !== "create") return;
  const name = metadata.labels[LABEL_CLUSTER] ?? "";
  const cluster = context.find(Cluster, name);
  const field = `metadata.labels["${LABEL_CLUSTER}"]`;
  if (cluster === undefined) refuse(field, "must name a cluster that exists", name);
  else if (cluster.metadata.phase === "tearingDown") {
    refuse(field, "must not name a cluster that is being removed", name);
  }
};

const checkOneControlPlane: SetRule = ({ metadata }, refuse, context) => {
  if (!isControlPlane(metadata)) return;
  const cluster = metadata.labels[LABEL_CLUSTER] ?? "";
  const other = context.list(MachineSet, { [LABEL_CLUSTER]: cluster })
    .find((set) => isControlPlane(set.metadata) && set.metadata.id !== metadata.id);
  if (other !== undefined) {
    refuse(
      "metadata.labels",
      `must not define a second control plane: the cluster already has ${other.metadata.id}`,
    );
  }
};

const checkClass: SetRule = ({ spec }, refuse, context) => {
  const allocation = spec.machineAllocation ?? spec.machineClass;
  if (allocation !== undefined && context.find(MachineClass, allocation.name) === undefined) {
    const rule = "must name a machine class that exists";
    refuse("spec.machineAllocation.name", rule, allocation.name);
  }
};

/** A class would add machines that are no members of the running cluster. */
const checkDetachingSet: SetRule = ({ metadata, spec, stored }, refuse, context) => {
  const cluster = context.find(Cluster, metadata.labels[LABEL_CLUSTER] ?? "")?.metadata;
  const allocation = spec.machineAllocation ?? spec.machineClass;
  const before = stored?.spec.machineAllocation ?? stored?.spec.machineClass;
  if (!isDetaching(cluster) || !hasChanged(before, allocation)) return;
  refuse("spec.machineAllocation", "must not change while the cluster is imported or detached");
};

/** A deletion wipes machines and cannot be undone, so a lock refuses it instead of delaying it. */
function checkLocks(
  { metadata }: { readonly metadata: Metadata },
  refuse: Refuse,
  context: RuleContext,
): void {
  const cluster = context.find(Cluster, metadata.labels[LABEL_CLUSTER] ?? "")?.metadata;
  // Deleting the whole cluster also deletes its locked machines.
  if (metadata.phase !== "running" || cluster?.phase !== "running") return;
  if (Object.hasOwn(cluster.annotations, ANNOTATION_CLUSTER_LOCKED)) {
    refuse(
      "its cluster",
      `"${cluster.id}" is locked by the annotation ${ANNOTATION_CLUSTER_LOCKED}`,
    );
  }
  if (metadata.type !== MachineSet.type) return;
  const locked = context.list(MachineSetNode, { [LABEL_MACHINE_SET]: metadata.id })
    .filter((node) => isLocked(node.metadata)).map((node) => node.metadata.id);
  if (locked.length === 0) return;
  const which = locked.length === 1
    ? `${locked[0]} is`
    : `${locked[0]} and ${locked.length - 1} more are`;
  refuse("its machine", `${which} locked by the annotation ${ANNOTATION_MACHINE_LOCKED}`);
}

/** Rules of a MachineSet. */
export const machineSetRules = defineRules({
  type: MachineSet,
  form: [
    onWrite(checkSettings("machine")),
    onWrite(checkVariableSources),
    onWrite(checkImageSettings),
    onWrite(checkSetLabels),
    onWrite(fixedLabels(LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE, LABEL_WORKER_ROLE)),
    onWrite(checkAllocation),
    onWrite(checkStrategies),
  ],
  meaning: [
    checkCluster,
    onWrite(checkOneControlPlane),
    onWrite(checkBootstrapSpec),
    onWrite(checkClass),
    onWrite(checkDetachingSet),
    onWrite(checkProvisionedSet),
    onWrite((set, refuse) => void readAutoscaling(set, refuse)),
    onRemoval(checkLocks),
    checkSetProtection,
  ],
});

const checkNodeLabels: NodeRule = ({ metadata }, refuse) => {
  requireLabel(metadata, LABEL_CLUSTER, refuse);
  requireLabel(metadata, LABEL_MACHINE_SET, refuse);
  checkRole(metadata, refuse);
};

function isLocked({ annotations }: Metadata): boolean {
  return Object.hasOwn(annotations, ANNOTATION_MACHINE_LOCKED);
}

const checkNodeLock: NodeRule = ({ metadata }, refuse) => {
  if (!isLocked(metadata) || !isControlPlane(metadata)) return;
  refuse(
    `metadata.annotations["${ANNOTATION_MACHINE_LOCKED}"]`,
    "is not allowed on the control plane, whose machines cannot be locked",
  );
};

const checkLockedRemoval: NodeRule = ({ metadata }, refuse) => {
  if (!isLocked(metadata)) return;
  refuse("the machine", `is locked by the annotation ${ANNOTATION_MACHINE_LOCKED}`);
};

const checkSetOfNode: NodeRule = (change, refuse, context) => {
  const { verb, metadata, stored } = change;
  if (verb !== "create" && !isMove(stored?.metadata, metadata)) return;
  const name = metadata.labels[LABEL_MACHINE_SET] ?? "";
  const set = context.find(MachineSet, name);
  const field = `metadata.labels["${LABEL_MACHINE_SET}"]`;
  if (set === undefined) return refuse(field, "must name a machine set that exists", name);
  if (context.isLeaving(MachineSet, name)) {
    refuse(field, "must not name a machine set that is being removed", name);
  }
  if (set.metadata.labels[LABEL_CLUSTER] !== metadata.labels[LABEL_CLUSTER]) {
    refuse(field, "must name a machine set of the same cluster", name);
  }
  if (isControlPlane(set.metadata) !== isControlPlane(metadata)) {
    refuse("metadata.labels", `must have the same role label as machine set ${name}`);
  }
  const allocation = set.spec.machineAllocation ?? set.spec.machineClass;
  if (allocation === undefined) return;
  refuse(
    field,
    `must not name a machine set whose machines come from class ${allocation.name}`,
    name,
  );
};

const checkSuccessor: NodeRule = ({ metadata, stored }, refuse, context) => {
  const successor = metadata.annotations[ANNOTATION_REPLACE];
  if (successor === undefined || successor === stored?.metadata.annotations[ANNOTATION_REPLACE]) {
    return;
  }
  const field = `metadata.annotations["${ANNOTATION_REPLACE}"]`;
  const set = context.find(MachineSet, metadata.labels[LABEL_MACHINE_SET] ?? "")?.spec;
  const hasClass = (set?.machineAllocation ?? set?.machineClass) !== undefined;
  const old = context.find(MachineSetNode, metadata.annotations[ANNOTATION_REPLACES] ?? "")
    ?.metadata;
  // If the middle machine of such a chain left first, the set would be above its size.
  if (hasClass && old?.phase === "running" && ANNOTATION_REPLACE in old.annotations) {
    const wipe = `"${sh`batuta ctl machine wipe ${metadata.id}`}"`;
    refuse("the machine", `is still replacing ${old.id}; wait for that, or remove it with ${wipe}`);
  } else if (successor === "") {
    if (hasClass) return;
    refuse(
      field,
      "must be the UUID of the new machine, because the machine set has no machine class",
    );
  } else if (parseMachineId(successor) !== successor) {
    refuse(field, "must be empty or a machine's UUID in lower case", successor);
  } else if (context.find(MachineSetNode, successor) !== undefined) {
    refuse(field, "must name a machine that is not in a machine set", successor);
  } else {
    const ofSet = { [LABEL_MACHINE_SET]: metadata.labels[LABEL_MACHINE_SET] ?? "" };
    const earlier = context.list(MachineSetNode, ofSet).map((node) => node.metadata)
      .find(({ phase, annotations }) =>
        phase === "running" && annotations[ANNOTATION_REPLACES] === metadata.id
      );
    if (earlier === undefined) return;
    const cancel = `"${sh`batuta ctl machine replace ${metadata.id} --cancel`}"`;
    refuse(
      field,
      `must not change while ${earlier.id} is replacing this machine; run ${cancel} first`,
    );
  }
};

/** Rules of a MachineSetNode. */
export const machineSetNodeRules = defineRules({
  type: MachineSetNode,
  form: [
    onWrite(checkSettings("machine")),
    onWrite(checkImageSettings),
    requireMachineId(),
    onWrite(checkNodeLabels),
    onWrite(
      fixedLabels(LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE, LABEL_WORKER_ROLE),
    ),
    onWrite(checkNodeLock),
    onRemoval(checkLockedRemoval),
  ],
  meaning: [
    checkSetOfNode,
    onWrite(checkMove),
    onWrite(checkSuccessor),
    onWrite(checkJoining),
    onWrite(checkCancellation),
    onRemoval(checkLocks),
    onRemoval(({ metadata }, refuse, context) =>
      checkLastControlPlane(metadata.id, refuse, context)
    ),
  ],
});
