// SPDX-License-Identifier: AGPL-3.0-or-later

/** Converts a plan to the form that `-o json` prints, and that the other formats are made from. @module */

import type { ChangePlan } from "../../../proto/gen/batuta/change_set_pb.ts";
import { type Action, Reboot, Weight } from "../../../proto/gen/batuta/preview_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { verdictWordOf } from "../../../resources/risk/risk.ts";

/** The machines of an entry. */
export interface Machines {
  /** The first 100 machines. */
  readonly machines: readonly { readonly id: string; readonly hostname?: string }[];
  readonly machineCount: number;
}

/** A plan, and the revision of a git source that it is for, if any. */
export type ShownPlan = ChangePlan & { readonly revision?: Revision };

interface Revision {
  readonly source: string;
  /** Empty for a work tree. */
  readonly commit: string;
  /** The clusters of the staged upgrade that the sync would start. */
  readonly order: readonly string[];
}

/** An effect or a warning. */
export interface Note extends Machines {
  readonly cluster?: string;
  readonly message: string;
}

/** A plan with host names and with words instead of enum numbers. */
export interface PlanSummary extends Partial<Revision> {
  /** Whether any resource would be created, updated or deleted. */
  readonly changed: boolean;
  readonly refused: boolean;
  /** False if the server left out some configuration diffs or effects. */
  readonly complete: boolean;
  readonly fingerprint: string;
  readonly resources: readonly {
    readonly type: string;
    readonly id: string;
    readonly hostname?: string;
    readonly outcome: string;
    readonly diff: string;
  }[];
  readonly configurations: readonly (Machines & {
    readonly reboot: "yes" | "no" | "unknown";
    readonly details: string;
    readonly diff: string;
  })[];
  /** Most disruptive first. */
  readonly effects: readonly (Note & { readonly impact: Impact })[];
  readonly warnings: readonly Note[];
  /** Worst first. A refused risk that is not `existing` is also a refusal. */
  readonly risks: readonly (Note & {
    readonly id: string;
    readonly code: string;
    readonly verdict: string;
    readonly advice: string;
    /** An earlier change has caused it. */
    readonly existing: boolean;
  })[];
  readonly refusals: readonly { readonly message: string }[];
}

type Impact = "none" | "restart" | "reboot" | "data-loss";

const IMPACTS: Readonly<Record<Weight, Impact>> = {
  [Weight.NOTHING]: "none",
  [Weight.RESTART]: "restart",
  [Weight.REBOOTS]: "reboot",
  [Weight.DATA_LOSS]: "data-loss",
};

/** Summarizes a plan. */
export function summarize(
  { preview, resources, hostnames, fingerprint, revision }: ShownPlan,
): PlanSummary {
  const { actions = [], effects = [], problems = [], complete = false } = preview ?? {};
  const named = (id: string) => {
    const hostname = Object.hasOwn(hostnames, id) ? hostnames[id] : undefined;
    return hostname === undefined ? { id } : { id, hostname };
  };
  const machinesOf = ({ machines, count }: Pick<Action, "machines" | "count">): Machines => ({
    machines: machines.map(named),
    machineCount: count,
  });
  const noteOf = (action: Action): Note => ({
    ...action.ref?.type === Cluster.type && { cluster: action.ref.id },
    message: action.text,
    ...machinesOf(action),
  });
  return {
    ...revision,
    changed: resources.some(({ outcome }) => outcome !== "unchanged" && outcome !== "refused"),
    refused: problems.length > 0,
    complete,
    fingerprint,
    resources: resources.map(({ ref, outcome, diff }) => ({
      type: ref?.type ?? "",
      ...named(ref?.id ?? ""),
      outcome,
      diff,
    })),
    configurations: effects.map(({ reboot, details, diff, ...rest }) => ({
      ...machinesOf(rest),
      reboot: reboot === Reboot.YES ? "yes" : reboot === Reboot.NO ? "no" : "unknown",
      details,
      diff,
    })),
    effects: actions.filter(({ isWarning }) => !isWarning).map((action) => ({
      // A newer server may know further weights, which are more disruptive.
      impact: IMPACTS[action.weight] ?? "data-loss",
      ...noteOf(action),
    })),
    warnings: actions.filter(({ isWarning }) => isWarning).map(noteOf),
    risks: (preview?.risks ?? []).map((risk) => ({
      id: risk.id,
      code: risk.code,
      verdict: verdictWordOf(risk.verdict),
      message: risk.message,
      advice: risk.advice,
      existing: risk.isExisting,
      ...machinesOf(risk),
    })),
    refusals: problems.map(({ text }) => ({ message: text })),
  };
}
