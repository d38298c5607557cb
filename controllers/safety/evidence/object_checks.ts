// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads and evaluates a cluster's health checks on Kubernetes objects. They answer two questions: may a
 * node go down, and does the data survive the wipe of a node? A check that cannot tell fails.
 *
 * @module
 */

import { CodedError, codeOf, formatError } from "../../../lib/base/errors.ts";
import { listedNames, oneLine } from "../../../lib/base/words.ts";
import { labelsMatch } from "../../../lib/cosi/state/label_query.ts";
import { parseSelector } from "../../../lib/cosi/state/label_selector.ts";
import type { KubernetesApi } from "../../../adapters/kubernetes/api.ts";
import { asText, asTree, readLabels, type Tree } from "../../../adapters/kubernetes/objects.ts";
import type { KubernetesTarget } from "../../../adapters/kubernetes/target.ts";
import {
  HEALTH_CHECK_PRESETS,
  type ObjectCheck,
  pathOfCheck,
  type PresetName,
} from "../../../resources/cluster/health_check_presets.ts";
import { parseSimpleYaml } from "../../../talos/config/yaml_read.ts";
import { CLOUDNATIVE_PG } from "../presets/cloudnative_pg.ts";
import { conditionProblem, judgeByCondition } from "../presets/condition.ts";
import type { CheckTimes, Evidence, Judge, Preset } from "../presets/evidence.ts";
import { LONGHORN } from "../presets/longhorn.ts";
import { ROOK_CEPH } from "../presets/rook_ceph.ts";

const MAX_LENGTH = 16 * 1024;
/** Health checks of a cluster. @limit Clusters */
const MAX_CHECKS = 16;
const MAX_FAILURE_LENGTH = 300;

const PRESETS: Readonly<Record<PresetName, Preset>> = {
  "rook-ceph": ROOK_CEPH,
  "longhorn": LONGHORN,
  "cloudnative-pg": CLOUDNATIVE_PG,
};

const DNS_LABEL = /^[a-z\d][a-z\d-]{0,62}$/;

/** The fields of a check, with an example and the syntax of each. */
const FIELDS: Readonly<Record<Exclude<keyof ObjectCheck, "preset">, readonly [string, RegExp]>> = {
  name: ["database", /^[\w.-]{1,63}$/],
  apiVersion: ["apps/v1", /^(?:[a-z\d][a-z\d.-]{0,252}\/)?v\d[a-z\d]{0,15}$/],
  resource: ["statefulsets", DNS_LABEL],
  namespace: ["default", DNS_LABEL],
  selector: ["app=postgres", /\S/],
  condition: ["object.status.readyReplicas == object.spec.replicas", /\S/],
  wipeCondition: ["object.status.readyReplicas >= 2", /\S/],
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
  const optional = ["namespace", "selector", "wipeCondition", preset && "condition"];
  for (const [key, [example, syntax]] of Object.entries(FIELDS)) {
    const isOmitted = fields[key] === undefined && optional.includes(key);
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
    preset: fields.condition === undefined ? preset?.name : undefined,
    condition: asText(fields.condition) || undefined,
    wipeCondition: asText(fields.wipeCondition) || undefined,
  };
  const problem = problemOf(check);
  return problem === undefined ? check : refuse(problem);
}

function problemOf(check: ObjectCheck): string | undefined {
  const { apiVersion, resource, selector } = check;
  // The error of a condition may quote a value, and readers of the cluster see it.
  if (apiVersion === "v1" && resource === "secrets") return "it must not read Secrets";
  try {
    if (selector !== undefined) parseSelector(selector);
  } catch (error) {
    return formatError(error);
  }
  for (const key of ["condition", "wipeCondition"] as const) {
    const problem = check[key] && conditionProblem(check[key], key);
    if (problem) return `${key}: ${problem}`;
  }
}

/** Returns the validation error of the annotation, or `undefined` if it is valid. */
export function objectChecksProblem(text: string): string | undefined {
  const checks = readObjectChecks(text);
  return typeof checks === "string" ? checks : undefined;
}

type Lister = Pick<KubernetesApi, "list">;

/** A wipe that is about to happen. `sinceMs` is when the node's drain ended, or it went down. */
export interface Wipe extends CheckTimes {
  /** The names of the node, and of the others that are being wiped. */
  readonly nodes: readonly string[];
}

/**
 * Runs the checks of the annotation before a cordon. Returns why the first one fails, or `undefined`
 * if all pass. `times.sinceMs` is when the last machine came back.
 */
export function runObjectChecks(
  kubernetes: Lister,
  target: KubernetesTarget | undefined,
  text: string,
  signal: AbortSignal,
  times: CheckTimes,
): Promise<string | undefined> {
  return run(text, target && { ...times, list: listOnce(kubernetes, target, signal) }, signal);
}

/** Returns why the data is not known to survive a wipe, or `undefined` if it does. */
export function checkDataSurvives(
  kubernetes: Lister,
  target: KubernetesTarget | undefined,
  text: string,
  { nodes, ...times }: Wipe,
  signal: AbortSignal,
): Promise<string | undefined> {
  return run(
    text,
    target && { ...times, list: listOnce(kubernetes, target, signal) },
    signal,
    nodes,
  );
}

function listOnce(
  kubernetes: Lister,
  target: KubernetesTarget,
  signal: AbortSignal,
): Evidence["list"] {
  const lists = new Map<string, Promise<readonly Tree[]>>();
  return (path) => {
    const list = lists.get(path) ?? kubernetes.list(target, path, { signal }).catch((cause) => {
      if (codeOf(cause) !== "notFound") throw cause;
      throw new CodedError(
        "notFound",
        `the cluster has no resource ${
          path.split("/").at(-1)
        } at ${path}: install its operator, or remove the check`,
      );
    });
    lists.set(path, list);
    return list;
  };
}

async function run(
  text: string,
  evidence: Evidence | undefined,
  signal: AbortSignal,
  wiped?: Wipe["nodes"],
): Promise<string | undefined> {
  const checks = readObjectChecks(text);
  if (typeof checks === "string") return `the annotation with the health checks ${checks}`;
  if (evidence === undefined) return "the health checks cannot run without a Kubernetes API";
  for (const check of checks) {
    const failure = await evaluate(check, evidence, wiped).catch((error) => {
      if (codeOf(error) === undefined || signal.aborted) throw error;
      return formatError(error);
    });
    if (failure !== undefined) return `health check "${check.name}" fails: ${failure}`;
  }
}

async function evaluate(
  check: ObjectCheck,
  evidence: Evidence,
  wiped?: Wipe["nodes"],
): Promise<string | undefined> {
  const queries = check.selector === undefined ? [] : [parseSelector(check.selector)];
  const selected = (await evidence.list(pathOfCheck(check))).filter((object) =>
    labelsMatch(queries, readLabels(object))
  );
  if (selected.length === 0) {
    // If the operator has other objects, the namespace or the selector may be mistyped.
    const isUnused = check.preset !== undefined &&
      (await evidence.list(pathOfCheck({ ...check, namespace: undefined }))).length === 0;
    return isUnused ? undefined : `no object of ${check.resource} matches`;
  }
  const judge = await judgeOf(check, evidence, wiped);
  const failures: string[] = [];
  for (const object of selected) {
    const values = await judge(object);
    if (values === undefined) continue;
    const { namespace, name } = asTree(object.metadata);
    const id = [namespace, name].map(asText).filter(Boolean).join("/");
    failures.push(values === "" ? id : `${id} (${oneLine(values).slice(0, MAX_FAILURE_LENGTH)})`);
  }
  if (failures.length === 0) return undefined;
  const objects = `${check.resource} ${listedNames(failures)}`;
  if (check.preset !== undefined) return objects;
  const advice = wiped && !check.wipeCondition
    ? "; if it cannot hold without this node, give the check a wipeCondition"
    : "";
  return `the condition does not hold for ${objects}${advice}`;
}

function judgeOf(
  { preset, condition = "false", wipeCondition }: ObjectCheck,
  evidence: Evidence,
  wiped?: Wipe["nodes"],
): Judge | Promise<Judge> {
  if (wiped && wipeCondition) return judgeByCondition(wipeCondition, evidence, wiped);
  if (preset === undefined) return judgeByCondition(condition, evidence);
  return wiped ? PRESETS[preset].survives(evidence, wiped) : PRESETS[preset].isRedundant(evidence);
}
