// SPDX-License-Identifier: AGPL-3.0-or-later

/** The remedies for a machine whose diagnosis shows more than a crash that a reboot ends. @module */

import { isStaticPod } from "../../../controllers/safety/evidence/crash_loops.ts";
import { sh } from "../../../lib/base/shell.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import { MachineDiagnosisSpec_Cause as Cause } from "../../../proto/gen/batuta/incident_pb.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { hasEtcdControllers } from "../../../resources/talos/minors.ts";
import { ClusterMachineStatusSpec_Stage as Stage } from "../../../proto/gen/omni/specs_pb.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { ANNOTATION_WAS_READY, LABEL_CLUSTER } from "../../../resources/labels.ts";
import { MachineDiagnosis } from "../../../resources/machine/machine_diagnosis.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";
import {
  manualRemedy,
  type ManualStep,
  NO_LOSS,
  type Remedy,
} from "../../../resources/reasons/remedy.ts";
import { keyOfChange } from "../../../resources/rollout/machine_rollouts.ts";
import { hasQuorumWithout, listVoters } from "../fleet/quorum.ts";
import { isConnected, type Row } from "../fleet/row.ts";
import { undoByKeys, undoSuspects } from "./changes.ts";
import { restartCni } from "./node_pressure.ts";
import { namesOf, type Situation } from "./situation.ts";
import { findLastSharedPatch } from "./suspect_changes.ts";

/** A patch that a machine has survived for this long is no likely cause of its failure. */
const PATCH_EFFECT_MS = 24 * 3_600_000;

/** The machines of a cluster that fail in the same way. */
interface Failure {
  readonly cause: Cause;
  readonly component: string;
  readonly machines: readonly Row[];
}

/** What the diagnoses of some machines advise. */
export interface Diagnosed {
  readonly remedies: Remedy[];
  /** A reboot would repeat their failure. */
  readonly notRebooted: readonly Row[];
  /** The cause would reach their replacements too. */
  readonly notReplaced: readonly Row[];
}

/** Advises for the situation's machines, and for the others that share their failures. */
export function adviseDiagnosed(situation: Situation): Diagnosed {
  const { reader } = situation;
  const failures = listFailures(situation);
  const isSuspected = failures.length > 0 && undoSuspects(situation).length > 0;
  const withoutEtcd = failures.filter(({ component }) => component === "etcd")
    .flatMap(({ machines }) => machines).filter((machine) => isEtcdStuck(situation, machine));
  return {
    remedies: [
      ...failures.flatMap((failure) =>
        failure.component === "etcd" || !isSuspected ? fixFailure(situation, failure) : []
      ),
      ...readBootLog(situation, failures),
    ],
    notRebooted: withoutEtcd.filter((machine) => hasQuorumWithout(reader, machine)),
    notReplaced: failures.filter(({ machines }) => machines.length > 1)
      .flatMap(({ component, machines }) => component === "etcd" ? [] : machines),
  };
}

function listFailures({ reader, cluster, machines }: Situation): Failure[] {
  if (!machines.some(isConnected)) return [];
  const diagnosed = listResources(reader, MachineDiagnosis, { [LABEL_CLUSTER]: cluster })
    .flatMap(({ metadata, spec: { cause, component } }) => {
      const machine = reader.findMachine(metadata.id);
      return machine && isConnected(machine) ? { cause, component, machine } : [];
    });
  const own = new Set(machines.map(({ id }) => id));
  return [...Map.groupBy(diagnosed, ({ cause, component }) => `${cause} ${component}`).values()]
    .flatMap((same) => {
      const first = same.find(({ machine }) => own.has(machine.id));
      return first ? { ...first, machines: same.map(({ machine }) => machine) } : [];
    });
}

function isStuckInBoot({ reader }: Situation, { id, cause }: Row): boolean {
  return cause?.severity === "actionRequired" &&
    peekResource(reader, ClusterMachineStatus, id)?.spec.stage === Stage.BOOTING;
}

/** From Talos 1.15 on, the boot ends without etcd, and Talos keeps starting it by itself. */
function isEtcdStuck(situation: Situation, machine: Row): boolean {
  const applied = peekResource(situation.reader, ClusterMachineConfigStatus, machine.id);
  return hasEtcdControllers(applied?.spec.talosVersion ?? "")
    ? machine.cause?.severity === "actionRequired"
    : isStuckInBoot(situation, machine);
}

/** For a boot that waits for a service that the health checks do not cover. */
function readBootLog(situation: Situation, failures: readonly Failure[]): Remedy[] {
  const explained = failures.filter(({ cause, component }) => cause !== Cause.UNKNOWN || component)
    .flatMap(({ machines }) => machines.map(({ id }) => id));
  const machine = situation.machines.find((each) =>
    isConnected(each) && isStuckInBoot(situation, each) && !explained.includes(each.id) &&
    each.cause?.code === MachineReason.MachineUnhealthy.code
  );
  if (machine === undefined) return [];
  const name = namesOf(machine);
  const description = `Fix what the boot of ${name} waits for. Its kernel log names the service, ` +
    `and \`${sh`talosctl --nodes ${name} services`}\` shows the state of each.`;
  const command = sh`batuta ctl machine logs ${machine.id}`;
  return manual(description, "manual", [machine]).map((one) => ({ ...one, command }));
}

function manual(description: string, action: ManualStep, machines: readonly Row[]): Remedy[] {
  return machines.length === 0 ? [] : [manualRemedy(description, action, NO_LOSS, machines)];
}

function fixFailure(situation: Situation, failure: Failure): Remedy[] {
  const { cause, component, machines } = failure;
  const names = namesOf(...machines);
  switch (cause) {
    case Cause.NO_TIME_SYNC:
      return manual(
        `Let ${names} reach a time server: repair NTP (UDP port 123) and DNS, or name another ` +
          "server in a config patch. Talos starts no kubelet and no etcd before that.",
        "restoreNetwork",
        machines,
      );
    case Cause.NO_IMAGE:
      return manual(
        `Let ${names} pull the image of ${component}: repair the registry or its mirror, its ` +
          "credentials, or DNS. Talos retries the pull.",
        "fixRegistry",
        machines,
      );
    case Cause.NO_POD_NETWORK:
      return [restartCni(machines)];
    case Cause.NO_HEARTBEATS:
      return reconnectKubelets(machines);
    case Cause.NO_NODE:
      // A Node that was deleted returns when its kubelet restarts.
      return reconnectKubelets(machines.filter(({ id }) => {
        const member = peekResource(situation.reader, ClusterMachineStatus, id);
        return !(ANNOTATION_WAS_READY in (member?.metadata.annotations ?? {}));
      }));
    case Cause.NO_ETCD_LEADER:
      return reconnectEtcd(situation, machines);
    case Cause.CORRUPT_ETCD_DATA:
      return [];
    case Cause.UNKNOWN:
      if (component === "") return [];
      return component === "etcd" ? fixEtcd(situation, machines) : fixComponent(situation, failure);
  }
}

function reconnectKubelets(machines: readonly Row[]): Remedy[] {
  const description =
    `Restore the network between ${namesOf(...machines)} and the control planes (TCP port 6443): ` +
    "check the switch port, the VLAN, the MTU and firewalls. The kubelet is healthy, but does " +
    "not reach the Kubernetes API. Its log has the error.";
  const command = sh`batuta ctl machine logs ${machines[0]?.id ?? ""} kubelet`;
  return manual(description, "restoreNetwork", machines).map((one) => ({ ...one, command }));
}

/** For members whose etcd runs without a leader, although enough others run too. */
function reconnectEtcd({ reader, cluster }: Situation, leaderless: readonly Row[]): Remedy[] {
  const voters = listVoters(reader, cluster).map(({ machine }) => machine);
  if (voters.length > 1 && voters.every((one) => leaderless.some(({ id }) => id === one.id))) {
    const description = `Restore the network between ${namesOf(...voters)} (TCP port 2380). ` +
      "etcd runs on each of them, but they elect no leader.";
    return manual(description, "restoreNetwork", voters);
  }
  const cutOff = leaderless.filter((machine) => hasQuorumWithout(reader, machine));
  const description =
    `Restore the network between ${
      namesOf(...cutOff)
    } and the other control planes (TCP port 2380). ` +
    "They have a quorum, and its etcd runs but does not see their leader.";
  return manual(description, "restoreNetwork", cutOff);
}

/** For an etcd that has not started in a whole boot, beside a quorum. */
function fixEtcd(situation: Situation, machines: readonly Row[]): Remedy[] {
  const { reader, cluster } = situation;
  const voters = new Set(listVoters(reader, cluster).map(({ machine }) => machine.id));
  return machines.filter((one) => isStuckInBoot(situation, one) && hasQuorumWithout(reader, one))
    .flatMap((machine) => {
      const name = namesOf(machine);
      const [description, action]: [string, ManualStep] = voters.has(machine.id)
        ? [
          `Fix the error that has kept etcd from starting since ${name} booted, and reboot it. ` +
          "It must reach the other control planes on TCP port 2380. " +
          "If etcd's log reports corrupt data, replace the machine.",
          "fixEtcd",
        ]
        : [
          `Restore the network between ${name} and the other control planes (TCP ports 2379 ` +
          "and 2380). Their etcd works, but it has not joined.",
          "restoreNetwork",
        ];
      return manual(description, action, [machine]);
    });
}

/** For a component that fails on several machines, or has been started again without success. */
function fixComponent(situation: Situation, { component, machines }: Failure): Remedy[] {
  const { reader } = situation;
  const statuses = machines.map(({ id }) => peekResource(reader, ClusterMachineStatus, id)?.spec);
  const booted = machines.filter((_, at) => statuses[at]?.stage === Stage.BOOTING);
  const evidence = booted.length > 0
    ? `It has not started since ${namesOf(...booted)} booted, so a reboot is unlikely to help.`
    : machines.length > 1
    ? `It fails on ${namesOf(...machines)}, which suggests a common cause.`
    : isStaticPod(component)
    ? "Kubernetes restarts it by itself, so a reboot is unlikely to help."
    : undefined;
  const first = booted[0] ?? machines[0];
  if (first === undefined || evidence === undefined) return [];
  const command = isStaticPod(component)
    ? sh`talosctl --nodes ${namesOf(first)} containers --kubernetes`
    : sh`batuta ctl machine logs ${first.id} ${component}`;
  const patch = findLastSharedPatch(reader, machines.map(({ id }) => id));
  const ageMs = Math.min(...statuses.map((spec) => instantMs(spec?.unreadySince))) -
    instantMs(patch?.received);
  const undos = patch !== undefined && ageMs >= 0 && ageMs < PATCH_EFFECT_MS
    ? undoByKeys(situation, [keyOfChange(patch.change)])
    : [];
  if (undos.length === 0) {
    const description = `Fix the error in the log of ${component}. ${evidence}`;
    return manual(description, "manual", machines).map((one) => ({ ...one, command }));
  }
  return undos.map((undo) => ({
    ...undo,
    description: `${undo.description} That was the last change before ${component} failed. ` +
      `${evidence} To confirm the cause, run \`${command}\`.`,
  }));
}
