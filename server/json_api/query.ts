// SPDX-License-Identifier: AGPL-3.0-or-later

/** Declares and reads the query parameters of the JSON API. @module */

import { invalid, unknownName } from "./decode.ts";
import { type Schema, TEXT } from "./schemas.ts";

/** The values of a query. */
export interface Query {
  readonly acceptRisk?: readonly string[];
  readonly bookmark?: string;
  readonly continue?: string;
  readonly dryRun?: boolean;
  readonly fingerprint?: string;
  readonly limit?: number;
  readonly selector?: string;
  readonly timeoutSeconds?: number;
  readonly watch?: boolean;
}

/** The resources of a page, unless the request sets a limit. */
export const DEFAULT_LIMIT = 500;

/** The schema of each parameter. */
export const PARAMETERS: Readonly<Record<keyof Query, Schema>> = {
  acceptRisk: {
    type: "array",
    items: TEXT,
    description: "The IDs of the plan's risks to acknowledge.",
  },
  bookmark: { ...TEXT, description: "Resumes a watch after the event with this bookmark." },
  continue: { ...TEXT, description: "The value of `continue` in the previous page." },
  dryRun: { type: "boolean", description: "Runs all checks and changes nothing." },
  fingerprint: {
    ...TEXT,
    description: "From the plan of a dry run. If the plan differs now, nothing is written.",
  },
  limit: {
    type: "integer",
    minimum: 1,
    maximum: 1000,
    default: DEFAULT_LIMIT,
    description: "The most resources of a page.",
  },
  selector: { ...TEXT, description: "A label selector, such as `env=prod,!legacy`." },
  timeoutSeconds: {
    type: "integer",
    minimum: 1,
    maximum: 86_400,
    description: "Ends a stream after this time.",
  },
  watch: { type: "boolean", description: "Streams the current state and then each change." },
};

/** Reads a query. An unknown name is refused, so that a mistyped `dryRun` writes nothing. */
export function readQuery(text: string, known: readonly (keyof Query)[]): Query {
  const given = new URLSearchParams(text);
  return Object.fromEntries([...new Set(given.keys())].map((word) => {
    const name = known.find((each) => each === word);
    if (name === undefined) throw unknownName("query parameter", "", word, known);
    return [name, readValue(name, given.getAll(name))];
  }));
}

function readValue(name: keyof Query, values: readonly string[]): Query[keyof Query] {
  const { type, minimum = 0, maximum = 0 } = PARAMETERS[name];
  if (type === "array") {
    return values.flatMap((value) => value.split(/[\s,]+/)).filter((value) => value !== "");
  }
  if (values.length > 1) throw invalid(`the query parameter "${name}" is given more than once`);
  const value = values.join("").trim();
  const refuse = (rule: string) =>
    invalid(`the query parameter "${name}" must be ${rule}, got "${value.slice(0, 100)}"`);
  if (type === "boolean") {
    if (!/^(?:true|false|1|0|)$/i.test(value)) throw refuse("true or false");
    return !/^(?:false|0)$/i.test(value);
  }
  if (type !== "integer") return value;
  if (/^\d+$/.test(value) && Number(value) >= minimum && Number(value) <= maximum) {
    return Number(value);
  }
  throw refuse(`a whole number from ${minimum} to ${maximum}`);
}
