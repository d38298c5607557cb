// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads and evaluates a cluster's health checks on Kubernetes objects. A check fails unless at least
 * one object matches and the condition is true for all of them.
 *
 * @module
 */

import type { CelInput } from "@bufbuild/cel";
import { createRegistry } from "@bufbuild/protobuf";
import { codeOf, formatError } from "../../base/errors.ts";
import { listedNames } from "../../base/words.ts";
import { labelsMatch } from "../../cosi/state/label_query.ts";
import { parseSelector } from "../../cosi/state/label_selector.ts";
import type { KubernetesApi } from "../../kubernetes/api.ts";
import { asText, asTree, readLabels, type Tree } from "../../kubernetes/objects.ts";
import type { KubernetesTarget } from "../../kubernetes/target.ts";
import { scalar } from "../../lang/cel/cel_type.ts";
import { celProblem } from "../../lang/cel/check.ts";
import { defineCelEnvironment } from "../../lang/cel/environment.ts";
import { createCelCompiler } from "../../lang/cel/evaluate.ts";
import {
  HEALTH_CHECK_PRESETS,
  type ObjectCheck,
  pathOfCheck,
} from "../../resources/cluster/health_check_presets.ts";
import { parseSimpleYaml } from "../../talos/config/yaml_read.ts";

const MAX_LENGTH = 16 * 1024;
const MAX_CHECKS = 16;
const MAX_ERROR_LENGTH = 200;

const ENVIRONMENT = defineCelEnvironment({ result: "bool", names: [["object", scalar("dyn")]] });

const DNS_LABEL = /^[a-z\d][a-z\d-]{0,62}$/;

/** The fields of a check, with an example and the syntax of each. */
const FIELDS: Readonly<Record<keyof ObjectCheck, readonly [string, RegExp]>> = {
  name: ["database", /^[\w.-]{1,63}$/],
  apiVersion: ["apps/v1", /^(?:[a-z\d][a-z\d.-]{0,252}\/)?v\d[a-z\d]{0,15}$/],
  resource: ["statefulsets", DNS_LABEL],
  namespace: ["default", DNS_LABEL],
  selector: ["app=postgres", /\S/],
  condition: ["object.status.readyReplicas == object.spec.replicas", /\S/],
};

/**
 * The checks of the annotation: names of presets, or a YAML list of such names and of conditions.
 * An error text follows the field name in a message.
 */
export function readObjectChecks(text: string): ObjectCheck[] | string {
  if (text.length > MAX_LENGTH) return `has ${text.length} characters, the limit is ${MAX_LENGTH}`;
  let value: unknown;
  try {
    value = text.trim() === "" ? [] : parseSimpleYaml(text);
  } catch (error) {
    if (codeOf(error) !== "invalidArgument") throw error;
    return `must be names of presets or a YAML list: ${formatError(error)}`;
  }
  const items = [value].flat().flatMap((item): unknown[] =>
    typeof item === "string" ? item.match(/[^\s,;]+/g) ?? [] : item === null ? [] : [item]
  ).filter((item) => item !== undefined);
  if (items.length === 0 || items.length > MAX_CHECKS) {
    return `must have 1 to ${MAX_CHECKS} checks, and has ${items.length}`;
  }
  const checks = items.map(readCheck);
  return checks.find((check) => typeof check === "string") ??
    checks.filter((check) => typeof check !== "string");
}

function readCheck(item: unknown, index: number): ObjectCheck | string {
  const { preset: name, ...own } = typeof item === "string" ? { preset: item } : asTree(item);
  const preset = HEALTH_CHECK_PRESETS.find((each) => each.name === asText(name).toLowerCase());
  const refuse = (problem: string) => `has an invalid check (number ${index + 1}): ${problem}`;
  if (name !== undefined && preset === undefined) {
    const names = HEALTH_CHECK_PRESETS.map((each) => each.name).join(", ");
    return refuse(`${JSON.stringify(asText(name).slice(0, 80))} is none of the presets ${names}`);
  }
  const fields: Tree = { ...preset, ...own };
  const unknown = Object.keys(fields).find((key) => !Object.hasOwn(FIELDS, key));
  if (unknown !== undefined) {
    const keys = Object.keys(FIELDS).join(", ");
    return refuse(`${JSON.stringify(unknown.slice(0, 80))} is none of the keys preset, ${keys}`);
  }
  for (const [key, [example, syntax]] of Object.entries(FIELDS)) {
    const isOmitted = fields[key] === undefined && (key === "namespace" || key === "selector");
    if (!isOmitted && !syntax.test(asText(fields[key]))) {
      return refuse(`${key} must be a text such as "${example}"`);
    }
  }
  const check: ObjectCheck = {
    name: asText(fields.name),
    apiVersion: asText(fields.apiVersion),
    resource: asText(fields.resource),
    namespace: asText(fields.namespace) || undefined,
    selector: asText(fields.selector) || undefined,
    condition: asText(fields.condition),
  };
  const problem = problemOf(check);
  return problem === undefined ? check : refuse(problem);
}

function problemOf({ apiVersion, resource, selector, condition }: ObjectCheck): string | undefined {
  // The error of a condition may quote a value, and readers of the cluster see it.
  if (apiVersion === "v1" && resource === "secrets") return "it must not read Secrets";
  try {
    if (selector !== undefined) parseSelector(selector);
  } catch (error) {
    return formatError(error);
  }
  // A field has no static type, and may be the whole condition.
  const problem = celProblem(condition, ENVIRONMENT);
  return problem && celProblem(`true && (${condition}\n)`, ENVIRONMENT) && `condition: ${problem}`;
}

/** Returns the validation error of the annotation, or `undefined` if it is valid. */
export function objectChecksProblem(text: string): string | undefined {
  const checks = readObjectChecks(text);
  return typeof checks === "string" ? checks : undefined;
}

/** Runs the checks of the annotation. Returns why the first one fails, or `undefined` if all pass. */
export async function runObjectChecks(
  kubernetes: Pick<KubernetesApi, "list">,
  target: KubernetesTarget | undefined,
  text: string,
  signal: AbortSignal,
): Promise<string | undefined> {
  const checks = readObjectChecks(text);
  if (typeof checks === "string") return `the annotation with the health checks ${checks}`;
  if (target === undefined) return "the health checks cannot run without a Kubernetes API";
  for (const check of checks) {
    const failure = await kubernetes.list(target, pathOfCheck(check), { signal }).then(
      (objects) => evaluate(check, objects),
      (error) => {
        if (codeOf(error) === undefined || signal.aborted) throw error;
        return codeOf(error) === "notFound"
          ? `the cluster has no resource ${check.resource} in ${check.apiVersion}`
          : formatError(error);
      },
    );
    if (failure !== undefined) return `health check "${check.name}" fails: ${failure}`;
  }
}

function evaluate(check: ObjectCheck, objects: readonly Tree[]): string | undefined {
  const queries = check.selector === undefined ? [] : [parseSelector(check.selector)];
  const selected = objects.filter((object) => labelsMatch(queries, readLabels(object)));
  if (selected.length === 0) return `no object of ${check.resource} matches`;
  const program = createCelCompiler(ENVIRONMENT, createRegistry())(check.condition);
  const failures = selected.flatMap((object) => {
    const outcome = program({ object: toCel(object) });
    if ("value" in outcome && outcome.value === true) return [];
    const { namespace, name } = asTree(object.metadata);
    const cause = "error" in outcome ? ` (${outcome.error.slice(0, MAX_ERROR_LENGTH)})` : "";
    return [namespace, name].map(asText).filter(Boolean).join("/") + cause;
  });
  if (failures.length === 0) return undefined;
  return `the condition does not hold for ${check.resource} ${listedNames(failures)}`;
}

/** As in Kubernetes, a whole number is an `int`. */
function toCel(value: unknown): CelInput {
  if (typeof value === "number") return Number.isSafeInteger(value) ? BigInt(value) : value;
  if (typeof value === "string" || typeof value === "boolean" || value === null) return value;
  if (Array.isArray(value)) return value.map(toCel);
  return new Map(Object.entries(asTree(value)).map(([key, inner]) => [key, toCel(inner)]));
}
