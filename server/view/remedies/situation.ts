// SPDX-License-Identifier: AGPL-3.0-or-later

/** The facts from which the remedies of one problem are made. @module */

import { listedNames } from "../../../lib/base/words.ts";
import type { Ref } from "../../../lib/cosi/resource.ts";
import type { StateView } from "../../../lib/cosi/typed.ts";
import { withHostNames } from "../../../resources/machine/host_names.ts";
import type { Remedy } from "../../../resources/reasons/remedy.ts";
import type { FindMachine, Row } from "../fleet/row.ts";
import type { ClusterOwner } from "./owner.ts";
import type { DeclaredRemedy } from "../../../resources/reasons/advice.ts";

/** One problem in one cluster. */
export interface Situation {
  /** The state as the caller may read it. */
  readonly reader: StateView & {
    readonly findMachine: FindMachine;
    readonly findOwner: (cluster: string) => ClusterOwner | undefined;
    readonly nowMs: number;
  };
  readonly code: string;
  /** Empty if the problem belongs to no cluster. */
  readonly cluster: string;
  /** The first resource that has the problem, and the resources that block it. */
  readonly ref: Ref;
  readonly blockers: readonly Ref[];
  /** The machines that have the problem. */
  readonly machines: readonly Row[];
  /** The other machines, the rollouts and the workloads that its reason names. */
  readonly named: readonly Row[];
  readonly rollouts: readonly string[];
  readonly workloads: readonly string[];
  /** It has made an operation exceed its progress deadline. */
  readonly isOverdue?: boolean;
}

/** Lists the remedies of one kind that apply to a situation. */
export type Advisor = (
  situation: Situation,
  declared: DeclaredRemedy,
) => Remedy[] | Promise<Remedy[]>;

/** A command takes one machine or change, and more commands would hide the other remedies. */
export const MAX_COMMANDS = 2;

/** The host names of machines, for a sentence. */
export function namesOf(...machines: readonly Row[]): string {
  return listedNames(machines.map(({ id, name }) => withHostNames(id, () => name)).sort());
}

/** Applies an advisor to the machines that the problem waits for, if it names any. */
export function forNamed(advisor: Advisor): Advisor {
  return (situation, declared) =>
    advisor(
      situation.named.length > 0 ? { ...situation, machines: situation.named } : situation,
      declared,
    );
}
