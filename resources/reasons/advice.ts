// SPDX-License-Identifier: AGPL-3.0-or-later

/** The form in which a reason declares its remedies, and the remedies that several share. @module */

import type { AdvisorName } from "./fitted_remedies.ts";
import { MAY_FAIL_AGAIN } from "./losses.ts";
import { type Loss, NO_LOSS, type RemedyAction } from "./remedy.ts";

/** A remedy of a reason code. */
export interface DeclaredRemedy {
  readonly description: string;
  /** `manual` by default. */
  readonly action?: RemedyAction;
  /**
   * Its words in angle brackets, such as `<cluster>`, are filled in. The command of a manual step
   * shows details, or has words in capitals that the user must replace.
   */
  readonly command?: string;
  /** If the description offers a choice, the greatest loss among its options. */
  readonly loss: Loss;
  /** The server replaces the remedy with the steps that fit the state. */
  readonly advisor?: AdvisorName;
  /** It is left out if an advisor has found a step. */
  readonly isFallback?: boolean;
  /** Only `batuta check` prints it, in place of the remedies that need a server. */
  readonly isStandalone?: boolean;
  /** The one case of a finding to which it applies. */
  readonly when?: string;
}

/** A manual step. */
export function step(description: string, loss: Loss): DeclaredRemedy {
  return { description, loss };
}

/** A command of `ctl` that carries the remedy out. */
export function run(description: string, command: string, loss: Loss): DeclaredRemedy {
  return { description, action: "command", command, loss };
}

/** A manual step for a state in which no fitted remedy applies. */
export function otherwise(description: string, loss: Loss, command = ""): DeclaredRemedy {
  return { description, loss, command, isFallback: true };
}

/** A step for a cluster that no server manages. */
export function standalone(description: string, loss: Loss, when?: string): DeclaredRemedy {
  return { description, loss, isStandalone: true, ...when && { when } };
}

/** The loss of ending a hold. */
export function lifting(hold: string): Loss {
  return { loss: "protection", loses: `${hold}, so the waiting changes start` };
}

export const RETRY_PATCHES: DeclaredRemedy = run(
  "Try the change again, if the failure had another cause.",
  "batuta ctl rollout resume <cluster>/config",
  MAY_FAIL_AGAIN,
);

export const READMIT: DeclaredRemedy = run(
  "Readmit the machine, if it is yours and you know why it was refused.",
  "batuta ctl machine readmit <machine>",
  { loss: "protection", loses: "the check of its identity, for one join" },
);

export const READOPT: DeclaredRemedy = run(
  "Take back the machines that have joined since the server's backup.",
  "batuta ctl cluster readopt <cluster>",
  NO_LOSS,
);

export const FIX_COMPONENT: DeclaredRemedy = otherwise(
  "Fix the component that the message names; its log has the error.",
  NO_LOSS,
  "batuta ctl machine logs <machine>",
);

export const FIX_HEALTH_CHECK: DeclaredRemedy = {
  description: "Repair the application or the storage that the health check tests.",
  action: "fixHealthCheck",
  loss: NO_LOSS,
};

export const RELAX_BUDGET: DeclaredRemedy = {
  description: "Add replicas or capacity until the PodDisruptionBudget allows the eviction.",
  action: "relaxPodDisruptionBudget",
  loss: NO_LOSS,
};

export const FIX_REFUSAL: DeclaredRemedy = {
  description: "Fix the cause that the API server names. If an operator such as KubeVirt or " +
    "Strimzi is moving the pod, wait for it, and do not delete the pod.",
  action: "fixWorkload",
  loss: NO_LOSS,
};

export const RENEW_CERTIFICATE = [
  step("Replace the certificate's files; the server reads them again by itself.", NO_LOSS),
  step(
    "With ACME, fix the error of the renewal that the server's log has. The server retries by itself, and at once after SIGHUP.",
    NO_LOSS,
  ),
] as const;

/** Talos has no shell, so only a pod can delete files. The command only reads. */
export const FREE_DISK: DeclaredRemedy = {
  description:
    "Find what fills /var, and free that. Logs and emptyDir volumes go when you delete " +
    "their pod. hostPath and local volumes stay: delete or move their files from a pod that mounts " +
    "them, or enlarge the disk. The kubelet removes unused images by itself above 85%.",
  loss: {
    loss: "none",
    loses: "only the files that you delete, and the emptyDir volumes of a deleted pod",
  },
  action: "freeDiskSpace",
  command: "talosctl --nodes <name> usage /var --depth 4 --humanize --threshold 500000000",
};
