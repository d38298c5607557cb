// SPDX-License-Identifier: AGPL-3.0-or-later

/** Parses and validates the annotation with a cluster's health checks. @module */

import { createHash } from "node:crypto";
import { LRUCache } from "lru-cache";
import { codeOf, formatError } from "../../../lib/base/errors.ts";
import { findLiteralSyntax, parseSelector } from "../../../lib/cosi/state/label_selector.ts";
import { asText, asTree, type Tree } from "../../../adapters/kubernetes/objects.ts";
import {
  HEALTH_CHECK_PRESETS,
  type ObjectCheck,
} from "../../../resources/cluster/health_check_presets.ts";
import { parseSimpleYaml } from "../../../talos/config/yaml_read.ts";
import { conditionProblem } from "../presets/condition.ts";
import {
  checkNameProblem,
  readRequestCheck,
  REQUEST_KEYS,
  type RequestCheck,
} from "./request_syntax.ts";

/** A check of any form that the annotation can hold. */
export type HealthCheck = ObjectCheck | RequestCheck;

/** The text of the annotation, or checks that are parsed already. */
export type HealthChecks = string | readonly HealthCheck[];

const MAX_LENGTH = 16 * 1024;
/** Health checks of a cluster. @limit Clusters */
const MAX_CHECKS = 16;

const DNS_LABEL = /^[a-z\d][a-z\d-]{0,62}$/;

/** The fields of a check, with an example and the syntax of each. */
const FIELDS: Readonly<
  Record<Exclude<keyof ObjectCheck, "preset" | "isAutomatic">, readonly [string, RegExp]>
> = {
  name: ["database", /\S/],
  apiVersion: ["apps/v1", /^(?:[a-z\d][a-z\d.-]{0,252}\/)?v\d[a-z\d]{0,15}$/],
  resource: ["statefulsets", DNS_LABEL],
  namespace: ["default", DNS_LABEL],
  selector: ["app=postgres", /\S/],
  condition: ["object.status.readyReplicas == object.spec.replicas", /\S/],
  wipeCondition: ["object.status.readyReplicas >= 2", /\S/],
};

/**
 * The checks of the annotation: names of presets, or a YAML list of such names and of checks.
 * An error text follows the field name in a message.
 */
export function readHealthChecks(text: string): HealthCheck[] | string {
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

function readCheck(item: unknown, index: number): HealthCheck | string {
  const fields = typeof item === "string" ? { preset: item } : asTree(item);
  const isRequest = REQUEST_KEYS.some((key) => Object.hasOwn(fields, key));
  const check = isRequest ? readRequestCheck(fields) : readObjectCheck(fields);
  return typeof check === "string" ? `has an invalid check (number ${index + 1}): ${check}` : check;
}

function readObjectCheck({ preset: name, ...own }: Tree): ObjectCheck | string {
  const preset = HEALTH_CHECK_PRESETS.find((each) => each.name === asText(name).toLowerCase());
  if (name !== undefined && preset === undefined) {
    const names = HEALTH_CHECK_PRESETS.map((each) => each.name).join(", ");
    return `${JSON.stringify(asText(name).slice(0, 80))} is none of the presets ${names}`;
  }
  const fields: Tree = { ...preset, ...own };
  const unknown = Object.keys(fields).find((key) => !Object.hasOwn(FIELDS, key));
  if (unknown !== undefined) {
    const keys = [...Object.keys(FIELDS), "service", "url"].join(", ");
    return `${JSON.stringify(unknown.slice(0, 80))} is none of the keys preset, ${keys}`;
  }
  const optional = ["namespace", "selector", "wipeCondition", preset && "condition"];
  for (const [key, [example, syntax]] of Object.entries(FIELDS)) {
    const isOmitted = fields[key] === undefined && optional.includes(key);
    if (!isOmitted && !syntax.test(asText(fields[key]))) {
      return `${key} must be a text such as "${example}"`;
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
  return checkNameProblem(check.name) ?? problemOf(check) ?? check;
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

/** The validation error of the annotation, if any. Only a `stored` selector may have quotes. */
export function healthChecksProblem(text: string, stored?: string): string | undefined {
  const checks = readHealthChecks(text);
  if (typeof checks === "string") return checks;
  const known = listCheckSelectors(stored);
  const quotes = listCheckSelectors(checks).filter((selector) => !known.includes(selector))
    .map((selector) => findLiteralSyntax(parseSelector(selector))).find(Boolean);
  return quotes && `has an invalid check: ${quotes}`;
}

/** The label selectors of the checks that have one. */
export function listCheckSelectors(checks: HealthChecks | undefined): string[] {
  return listHealthChecks(checks).filter(isObjectCheck).flatMap(({ selector }) => selector ?? []);
}

/** Whether a check reads Kubernetes objects, as opposed to sending a request. */
export function isObjectCheck(check: HealthCheck): check is ObjectCheck {
  return "resource" in check;
}

/** Identifies a check by all its fields, so an edited check is a new one. Keys are stored. */
export function keyOfCheck(check: HealthCheck): string {
  return createHash("sha256").update(JSON.stringify(check)).digest("base64url").slice(0, 16);
}

const PARSED = new LRUCache<string, readonly HealthCheck[]>({ max: 256 });

/** The checks of a stored annotation; none if it is absent or invalid. Cached, because callers poll. */
export function listHealthChecks(text: HealthChecks | undefined): readonly HealthCheck[] {
  if (typeof text !== "string") return text ?? [];
  const checks = PARSED.get(text) ?? readHealthChecks(text);
  if (typeof checks === "string") return [];
  PARSED.set(text, checks);
  return checks;
}

/** Whether the annotation has a preset, which it may have narrowed, renamed or given a condition. */
export function namesPreset(text: string | undefined, preset: string): boolean {
  return listHealthChecks(text).filter(isObjectCheck)
    .some((check) => (check.preset ?? check.name) === preset);
}

/** The first check that makes the server call an address, and that the earlier annotation lacks. */
export function findNewUrlCheck(
  before: string | undefined,
  after: string | undefined,
): RequestCheck | undefined {
  if (before === after) return undefined;
  const known = new Set(listHealthChecks(before).map((check) => JSON.stringify(check)));
  return listHealthChecks(after).flatMap((check) => isObjectCheck(check) ? [] : [check])
    .find((check) => "url" in check.address && !known.has(JSON.stringify(check)));
}
