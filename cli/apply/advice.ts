// SPDX-License-Identifier: AGPL-3.0-or-later

/** Replaces the server's advice, whose commands need a server, with what works without one. @module */

import type { ClusterProgress, Operation } from "../../proto/gen/batuta/progress_pb.ts";
import { CheckReason } from "../../resources/reasons/check.ts";
import { ConfigReason } from "../../resources/reasons/config.ts";
import { DisruptionReason } from "../../resources/reasons/disruption.ts";
import { EtcdReason } from "../../resources/reasons/etcd.ts";
import { MachineReason } from "../../resources/reasons/machine.ts";
import { OperationReason } from "../../resources/reasons/operation.ts";
import { RemovalReason } from "../../resources/reasons/removal.ts";
import { RiskReason } from "../../resources/reasons/risk.ts";
import { RolloutReason } from "../../resources/reasons/rollout.ts";
import { UpgradeReason } from "../../resources/reasons/upgrade.ts";

type Coded = { readonly code: string };

const RETRY = "repeat the command with --retry";
const UNDO = "apply the earlier files";

const ADVICE: readonly (readonly [readonly Coded[], string])[] = [
  [
    [RolloutReason.PatchRolledBack, RolloutReason.PatchHeld, ConfigReason.InvalidConfig],
    `Correct the files. If the failure had another cause, ${RETRY}.`,
  ],
  [
    [
      RolloutReason.HealthGateFailed,
      RolloutReason.RolloutStopped,
      RolloutReason.RollbackProposed,
      RolloutReason.PatchSuspected,
      RolloutReason.ChangeFailedOnCanary,
      DisruptionReason.RebootStalled,
    ],
    `Read "talosctl service" and "talosctl logs" on the node. Then correct the files, or ${UNDO}. If the change is not the cause, repair the node and ${RETRY}.`,
  ],
  [
    [UpgradeReason.TalosUpgradeFailed, UpgradeReason.TalosUpgradeStalled],
    `Read "talosctl dmesg" on the node, or its console. To return to the earlier Talos, ${UNDO}; to try again, ${RETRY}.`,
  ],
  [
    [OperationReason.KubernetesUpgradeFailed, OperationReason.KubernetesUpgradeBlocked],
    `End the cause, and ${RETRY}. A setting that the new version refuses needs a run of its own, with the earlier version. To return to that, ${UNDO}.`,
  ],
  [
    [UpgradeReason.UpgradeNotPossible],
    "Correct the files. A setting that the new Talos refuses needs a run of its own, with the earlier installer.",
  ],
  [
    [UpgradeReason.InstallerPullFailed],
    `Correct the installer in the files, or make its registry reachable and ${RETRY}.`,
  ],
  [
    [DisruptionReason.ChangeBreaksWorkload],
    `Correct the files or the workload, or ${UNDO}. To go on without the workload, list it in exempt-workloads of --settings, and ${RETRY}.`,
  ],
  [
    [DisruptionReason.ReplicaNotReady],
    `Fix the error of the pod, or list its workload in exempt-workloads of --settings. Then ${RETRY}.`,
  ],
  [
    [RemovalReason.DrainBlockedByPDB, RemovalReason.DrainTimedOut, RemovalReason.EvictionRefused],
    `Let the pods go, for example by relaxing their PodDisruptionBudget, or set drain-timeout or reboot-anyway in --settings. Then ${RETRY}.`,
  ],
  [
    [DisruptionReason.HealthCheckFailed],
    "Repair what the check tests, or correct health-checks or skip-presets in --settings.",
  ],
  [
    [DisruptionReason.HookFailed],
    `Fix the error of the hook's Job, or list the hook in skip-hooks of --settings. Then ${RETRY}.`,
  ],
  [
    [DisruptionReason.DisruptionBudgetExhausted],
    "Bring the nodes back that are down, or raise max-unavailable in --settings.",
  ],
  [
    [EtcdReason.EtcdQuorumAtRisk, EtcdReason.EtcdQuorumLost, RolloutReason.LastHealthyApiServer],
    'Repair the other control planes first; "talosctl etcd status" and "talosctl service" show their state.',
  ],
  [
    [
      MachineReason.MachineDisconnected,
      MachineReason.TalosAPIUnreachable,
      ConfigReason.ConfigRollbackOverdue,
    ],
    "Check the node's console, its power and its port 50000.",
  ],
  [
    [RolloutReason.ProgressDeadlineExceeded],
    `End the cause of the wait, or raise progress-deadline in --settings. Then ${RETRY}.`,
  ],
  [
    [RiskReason.ConfigDrift],
    `Another tool has changed the node during this run. Stop that tool, and ${RETRY}.`,
  ],
  [
    [CheckReason.NodeUnverified],
    `Correct the files, or ${UNDO}. If the change is not the cause, repair the node and ${RETRY}, or add --accept-risk ${CheckReason.NodeUnverified.code} too.`,
  ],
];

const BY_CODE = new Map(
  ADVICE.flatMap(([reasons, advice]) => reasons.map(({ code }) => [code, advice] as const)),
);

/** What a user can do about a reason code. */
export function adviceOf(code: string): string {
  const general = Object.hasOwn(RiskReason, code)
    ? `Correct the files. If the risk is not certain and you accept it, ${RETRY} --accept-risk ${code}.`
    : `End the cause, and ${RETRY}, or ${UNDO}.`;
  return BY_CODE.get(code) ?? general;
}

/** From the last separator before a command of `ctl` to the end of its clause. */
const SERVER_CLAUSE =
  /(?:^|[;:] |,? or |\. )(?:(?![;:] |, or |\. )[^"])*"batuta ctl [^"]*"(?:(?![;:] |\. |\.$)[^])*/g;

const PATCH_NAMES = /\b(?:[Tt]he change of )?[Pp]atch(?:es)? files(?:, files)*(?: and \d+ more)?/g;

/** Removes the clauses of a message that name a command of `ctl`, and calls the files no patch. */
export function withoutServerAdvice(text: string): string {
  return text.replace(/ \([^()]*"batuta ctl [^()]*\)/g, "").replace(SERVER_CLAUSE, "")
    .replace(/\.? With a Batuta server, .*/, ".")
    .replace(/ \(config patch(?:es)? "files[^()]*\)/g, "")
    .replace(PATCH_NAMES, (words) => /^[TP]/.test(words) ? "The change" : "the change")
    .replace(/\bthe patch\b/g, "the setting")
    .replace(/"batuta ctl [^"]*"/g, "the documentation")
    .replace(/^\.$/, "");
}

function adaptOperation(operation: Operation): Operation {
  const { title, headline, detail, obstacle, machines } = operation;
  const { incident } = obstacle ?? {};
  return {
    ...operation,
    title: withoutServerAdvice(title),
    headline: withoutServerAdvice(headline),
    detail: withoutServerAdvice(detail),
    // Their IDs end with the process.
    ...{ changes: [], rollouts: [], actions: [] },
    machines: machines.map((machine) => ({
      ...machine,
      text: withoutServerAdvice(machine.text),
      checks: machine.checks.map((each) => ({
        ...each,
        message: withoutServerAdvice(each.message),
      })),
    })),
    ...obstacle && {
      obstacle: {
        ...obstacle,
        reason: withoutServerAdvice(obstacle.reason),
        nextStep: adviceOf(obstacle.code),
        ...incident &&
          { incident: { ...incident, error: withoutServerAdvice(incident.error), patches: [] } },
      },
    },
  };
}

/** The progress of a run, for its user. */
export function adaptProgress(progress: ClusterProgress): ClusterProgress {
  return { ...progress, operations: progress.operations.map(adaptOperation) };
}
