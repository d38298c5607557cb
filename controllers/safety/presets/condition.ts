// SPDX-License-Identifier: AGPL-3.0-or-later

/** Judges an object, or a sample of a query, by a user's CEL condition. @module */

import type { CelInput } from "@bufbuild/cel";
import { createRegistry } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { asTree, type Tree, valueAt } from "../../../adapters/kubernetes/objects.ts";
import { scalar } from "../../../lib/lang/cel/cel_type.ts";
import { celProblem } from "../../../lib/lang/cel/check.ts";
import { defineCelEnvironment } from "../../../lib/lang/cel/environment.ts";
import { createCelCompiler } from "../../../lib/lang/cel/evaluate.ts";
import type { CheckTimes, Judge } from "./evidence.ts";

const NAMES = [["object", scalar("dyn")], ["now", scalar("timestamp")], [
  "since",
  scalar("timestamp"),
]] as const;

const ENVIRONMENTS = {
  condition: defineCelEnvironment({ result: "bool", names: NAMES }),
  wipeCondition: defineCelEnvironment({
    result: "bool",
    names: [...NAMES, ["nodes", { kind: "list", of: scalar("string") }]],
  }),
  // `dyn` lets a condition compare the value with a whole number.
  sample: defineCelEnvironment({ result: "bool", names: [["value", scalar("dyn")]] }),
};

/** Why an expression is not valid under this key of a check. */
export function conditionProblem(
  condition: string,
  key: keyof typeof ENVIRONMENTS,
): string | undefined {
  if (key === "sample" && !celProblem(withDoubleLiterals(condition), ENVIRONMENTS.sample)) {
    return undefined;
  }
  // A field has no static type, and may be the whole condition.
  const problem = celProblem(condition, ENVIRONMENTS[key]);
  return problem && celProblem(`true && (${condition}\n)`, ENVIRONMENTS[key]) && problem;
}

/** Passes the objects for which a valid condition is true. */
export function judgeByCondition(
  condition: string,
  { nowMs, sinceMs }: CheckTimes,
  nodes: readonly string[] = [],
): Judge {
  const program = createCelCompiler(ENVIRONMENTS.wipeCondition, createRegistry())(condition);
  const values = {
    now: timestampFromMs(nowMs),
    since: timestampFromMs(sinceMs),
    nodes: [...nodes],
  };
  return (object) => {
    const outcome = program({ ...values, object: toCel(object) });
    if ("error" in outcome) return outcome.error;
    return outcome.value === true ? undefined : describeFields(condition, object);
  };
}

/** Compiles a valid condition on a sample of a query. The test returns the error, if there is one. */
export function compileSampleCondition(condition: string): (value: number) => boolean | string {
  const compile = createCelCompiler(ENVIRONMENTS.sample, createRegistry());
  const [withDoubles, asWritten] = [compile(withDoubleLiterals(condition)), compile(condition)];
  return (value) => {
    const first = withDoubles({ value });
    // A condition such as `int(value) % 2 == 0` needs its integers.
    const outcome = "error" in first ? asWritten({ value }) : first;
    return "error" in outcome ? outcome.error : outcome.value === true;
  };
}

/** CEL has no arithmetic between an int and a double, and its `5/100` is 0. PromQL has only doubles. */
function withDoubleLiterals(condition: string): string {
  const tokens = /"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|[\d.]+e[-+]\d+|[\w.]+/gi;
  return condition.replace(tokens, (token) => /^\d+$/.test(token) ? `${token}.0` : token);
}

/** The fields that a condition names. Readers of the cluster see them, so texts come only from the status. */
function describeFields(condition: string, object: Tree): string {
  return [...new Set(condition.match(/(?<=\bobject\.)\w+(?:\.\w+\b(?!\())*/g))].flatMap((path) => {
    const value = valueAt(object, ...path.split("."));
    const isShown = typeof value === "number" || typeof value === "boolean" ||
      typeof value === "string" && path.startsWith("status.");
    return isShown ? `${path} is ${JSON.stringify(value)}` : [];
  }).join(", ");
}

/** As in Kubernetes, a whole number is an `int`. */
function toCel(value: unknown): CelInput {
  if (typeof value === "number") return Number.isSafeInteger(value) ? BigInt(value) : value;
  if (typeof value === "string" || typeof value === "boolean" || value === null) return value;
  if (Array.isArray(value)) return value.map(toCel);
  return new Map(Object.entries(asTree(value)).map(([key, inner]) => [key, toCel(inner)]));
}
