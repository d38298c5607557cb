// SPDX-License-Identifier: AGPL-3.0-or-later

/** The symptoms of a problem, and the ways to end it. @module */

import type { ReactNode } from "react";
import type { Obstacle } from "../../../proto/gen/batuta/view_pb.ts";
import { describeSymptom } from "../../../resources/reasons/problem_text.ts";
import { Code, Text } from "../parts/text.tsx";

/** Lists the problems that follow from a cause. */
export function Symptoms({ symptoms }: Pick<Obstacle, "symptoms">) {
  if (symptoms.length === 0) return null;
  return (
    <div className="muted">
      Symptoms:
      <ul aria-label="Symptoms">
        {symptoms.map((symptom, at) => (
          <li key={at}>
            <Text value={describeSymptom(symptom)} />
          </li>
        ))}
      </ul>
    </div>
  );
}

/** The button that runs a command, if there is one. */
export type ButtonOf = (command: string) => ReactNode;

/** Lists remedies in the server's order, from the least loss to the most. */
export function Remedies(
  { remedies, buttonOf, start = 1 }: Pick<Obstacle, "remedies"> & {
    buttonOf?: ButtonOf | undefined;
    start?: number;
  },
) {
  return (
    <ol className="remedies" aria-label="Remedies" start={start}>
      {remedies.map(({ description, command, loses }, at) => (
        <li key={at}>
          <div className="stack tight">
            <Text value={description.replaceAll("`", '"')} />
            {command &&
              (buttonOf?.(command) ?? (
                <Code
                  text={command}
                  label={`Command of remedy ${start + at}`}
                />
              ))}
            <span className="muted">
              <Text value={`Loses: ${loses}.`} />
            </span>
          </div>
        </li>
      ))}
    </ol>
  );
}
