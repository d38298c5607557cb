// SPDX-License-Identifier: AGPL-3.0-or-later

/** The goal of a deletion that has begun. @module */

import { CodedError } from "../../lib/base/errors.ts";
import { sh } from "../../lib/base/shell.ts";
import { oneLine } from "../../lib/base/words.ts";
import { instantMs, type Metadata } from "../../lib/cosi/resource.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import { findRaw } from "../../lib/cosi/typed.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { ANNOTATION_REPLACE, LABEL_CLUSTER } from "../../resources/labels.ts";
import { findLateness } from "./deadline.ts";
import { type StateGoal, unfinished } from "./wait.ts";

/** The resource, unless it is gone. A machine class may have created another of the same ID. */
export async function findRemaining(state: State, before: Metadata): Promise<Metadata | undefined> {
  const present = (await findRaw(state, before))?.metadata;
  return instantMs(present?.created) === instantMs(before.created) ? present : undefined;
}

/** Whether a node stays in its cluster. No other deletion can be canceled. */
export function isCanceled({ type, phase, annotations }: Metadata): boolean {
  return type === MachineSetNode.type && phase === "running" &&
    !(ANNOTATION_REPLACE in annotations);
}

/** @param onRemaining Called at each look, until the resource is gone. */
export function deletionGoal(
  before: Metadata,
  untilMs: number,
  onRemaining?: (present: Metadata) => void,
): StateGoal {
  const { type, id, labels } = before;
  const subject = oneLine(`The deletion of ${type}/${id}`);
  const explain = sh`batuta ctl explain ${type} ${id}`;
  return {
    untilMs,
    timeout: unfinished(subject, explain),
    async isReached(state) {
      const present = await findRemaining(state, before);
      if (present === undefined) return true;
      if (isCanceled(present)) {
        throw new CodedError(
          "aborted",
          `${subject} was canceled, so the machine stays in its cluster`,
        );
      }
      onRemaining?.(present);
      return false;
    },
    findStop: (state) =>
      type !== MachineSetNode.type ? undefined : findLateness(
        state,
        { cluster: labels[LABEL_CLUSTER] ?? "", type: MachineSetNode, id },
        (reason) =>
          `${subject} needs a person: ${
            oneLine(reason)
          }; it continues on the server; see "${explain}"`,
      ),
  };
}
