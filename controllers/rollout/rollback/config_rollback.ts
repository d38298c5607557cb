// SPDX-License-Identifier: AGPL-3.0-or-later

/** Gives a machine its earlier patches back when a change has failed on it (`rollback_plan.ts`). @module */

import { momentOf } from "../../../lib/base/listening.ts";
import type { Clock } from "../../../lib/base/clock.ts";
import { codeOf } from "../../../lib/base/errors.ts";
import { messageOf } from "../../../lib/base/reason.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import {
  every,
  group,
  lookup,
  one,
  parent,
  quiet,
  type ReaderOf,
  readInputs,
  unread,
} from "../../../lib/cosi/inputs.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import type { KubernetesApi } from "../../../adapters/kubernetes/api.ts";
import { GateState } from "../../../proto/gen/batuta/controller_state_pb.ts";
import type { PatchSet } from "../../../proto/gen/batuta/incident_pb.ts";
import {
  ClusterMachine,
  ClusterMachineIdentity,
} from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigPatch,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import {
  AppliedPatches,
  ConfigRollback,
  pinsAllPatches,
  withPatchSet,
} from "../../../resources/config/config_rollback.ts";
import { HealthGateFailure } from "../../../resources/config/health_gate_failure.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { findHold } from "../../../resources/maintenance/hold.ts";
import { RiskPolicy } from "../../../resources/risk/risk.ts";
import { findKubernetesTarget, KUBERNETES_TARGET_INPUTS } from "../../shared/kubernetes_target.ts";
import { planClusterMachineConfig } from "../../config/generate/config_plan.ts";
import { WANTED_PATCHES } from "../../config/generate/held_patches.ts";
import type { InstallImageSource } from "../../config/install/install_image.ts";
import { CONFIG_RISK_SOURCES, readConfigRisks } from "../../safety/config_risk/machine_facts.ts";
import { findChanges } from "../../safety/probes/deferred.ts";
import { LATE_VERDICT, mayReboot } from "./late_rollback.ts";
import {
  type Candidate,
  findFailedChange,
  planRollback,
  type RollbackFacts,
} from "./rollback_plan.ts";
import { HOLDS } from "../../shared/holds.ts";
import { CONFIG_INPUTS } from "../../config/generate/config_inputs.ts";
import { BROKEN_WORKLOADS } from "../records/broken_workloads.ts";

/** The external dependencies of this controller. */
export interface RollbackPorts {
  readonly clock: Pick<Clock, "nowMs">;
  readonly kubernetes: Pick<KubernetesApi, "listPods">;
  readonly installImages: InstallImageSource;
}

const INPUTS = {
  current: quiet(one(ConfigRollback)),
  applied: one(AppliedPatches),
  desired: WANTED_PATCHES,
  written: one(ClusterMachineConfigPatch),
  config: quiet(one(ClusterMachineConfig)),
  status: one(ClusterMachineConfigStatus),
  failure: one(HealthGateFailure),
  watch: LATE_VERDICT,
  drains: BROKEN_WORKLOADS,
  policy: unread(quiet(every(RiskPolicy))),
  maintenance: parent(ClusterMaintenance, LABEL_CLUSTER),
  holds: quiet(HOLDS),
  node: quiet(one(MachineSetNode)),
  identity: lookup(ClusterMachineIdentity),
  sources: unread(quiet(group(CONFIG_INPUTS))),
  risks: quiet(CONFIG_RISK_SOURCES),
  ...KUBERNETES_TARGET_INPUTS,
};

type Machine = Resource<typeof ClusterMachine>;
type Reader = ReaderOf<typeof INPUTS>;

export function configRollbackController(ports: RollbackPorts): Controller {
  return defineController({
    name: "incident.ConfigRollbackController",
    primary: ClusterMachine,
    inputs: INPUTS,
    output: ConfigRollback,
    gather: async (machine, reader, { inputs, signal }) => {
      const { holds, node, current, status } = inputs;
      const { nowMs, listening } = momentOf(ports.clock);
      const subject = { nowMs, machine: machine.metadata.id, node: node?.metadata };
      const isHeld = findHold(holds, "undo", subject) !== undefined;
      const facts = { ...inputs, isHeld, listening, nowMs };
      const earlier = !pinsAllPatches(current?.spec) &&
        findFailedChange(machine.metadata.id, facts)?.before;
      const isRestored = current?.spec.restored && status?.spec.gate === GateState.NONE;
      return {
        isHeld,
        listening,
        nowMs,
        candidate: earlier
          ? await generateCandidate(ports, machine, earlier, facts, reader)
          : undefined,
        pods: isRestored ? await listPods(ports, machine, reader, signal) : undefined,
      };
    },
    plan: (machine, facts) => planRollback(machine, facts),
  });
}

async function generateCandidate(
  { installImages }: RollbackPorts,
  machine: Machine,
  earlier: PatchSet,
  { desired, status }: RollbackFacts,
  reader: Reader,
): Promise<Candidate | undefined> {
  if (!desired || !status) return undefined;
  const sources = await readInputs(CONFIG_INPUTS, machine, reader);
  const patches = withPatchSet(desired, earlier);
  const plan = planClusterMachineConfig(machine, { ...sources, patches }, installImages);
  if (plan.kind !== "write") {
    return { error: plan.kind === "wait" ? messageOf(plan.reason) : plan.reason };
  }
  const { data, generationError: error = "" } = plan.spec;
  if (error !== "" || data === undefined) return { error };
  const [policy] = await reader.list(RiskPolicy);
  const hasCanaryReboots = policy?.spec.canaryReboots === true;
  return {
    risks: await readConfigRisks(machine, data, status, reader, { isRollback: true }),
    reboots: mayReboot(findChanges(data, status), status.spec.talosVersion, hasCanaryReboots),
  };
}

async function listPods(
  { kubernetes }: RollbackPorts,
  { metadata: { id, labels } }: Machine,
  reader: Reader,
  signal: AbortSignal,
): Promise<RollbackFacts["pods"]> {
  const cluster = await findKubernetesTarget(labels[LABEL_CLUSTER] ?? "", reader);
  const node = (await reader.find(ClusterMachineIdentity, id))?.spec.nodename;
  if (cluster === undefined || !node) return [];
  try {
    return await kubernetes.listPods(cluster, node, { signal });
  } catch (error) {
    if (signal.aborted || codeOf(error) === undefined) throw error;
  }
}
