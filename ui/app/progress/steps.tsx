// SPDX-License-Identifier: AGPL-3.0-or-later

/** The steps that the machines of an operation take, and how many have passed each. @module */

import type { Operation, Operation_Step as Step } from "../../../proto/gen/batuta/progress_pb.ts";
import { formatNumber } from "../../core/text/format.ts";
import { StepMark, type StepState } from "./step_mark.tsx";

function stateOf({ phase, obstacle, steps }: Operation, { state, faults }: Step): StepState {
  // A blocker that belongs to no step, such as a pause, stops the current one.
  const stopped = steps.some((step) => step.faults.length > 0)
    ? faults.length > 0
    : obstacle !== undefined && state === "active";
  if (!stopped) return state as StepState;
  const isSevere = obstacle ? phase !== "paused" : faults.some(({ needsPerson }) => needsPerson);
  return isSevere ? "failed" : "blocked";
}

/** Renders the steps from left to right. */
export function Steps({ operation }: { readonly operation: Operation }) {
  const steps = operation.steps.filter(({ isForControlPlanes, total }) =>
    total > 0 || !isForControlPlanes || ["kubernetes", "manifests"].includes(operation.kind)
  );
  return (
    <ol className="steps" aria-label="Steps">
      {steps.map((step, index) => {
        const { label, passed, total, state: normal } = step;
        const state = stateOf(operation, step);
        const percent = normal === "done" ? 100 : 100 * passed / (total || 1);
        const word = state === "failed" && operation.phase === "blocked" ? "blocked" : state;
        return (
          <li
            key={label}
            data-state={state}
            style={{ "--passed": `${percent}%` } as Record<string, string>}
            aria-current={normal === "active" ? "step" : undefined}
          >
            <StepMark state={state} number={index + 1} />
            <strong>{label}</strong>{" "}
            <span className="unseen">{word === "active" ? "in progress" : word}</span>{" "}
            {operation.kind !== "leave" && total > 0 && (
              <small className="muted">{formatNumber(passed)} of {formatNumber(total)}</small>
            )}
          </li>
        );
      })}
    </ol>
  );
}
