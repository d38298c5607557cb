// SPDX-License-Identifier: AGPL-3.0-or-later

/** Parses and validates the cluster setting `hooks`. @module */

import { asText, asTree } from "../../../adapters/kubernetes/objects.ts";
import { codeOf, formatError } from "../../../lib/base/errors.ts";
import { isHookName } from "../../../resources/cluster/hook_settings.ts";
import { parseSimpleYaml } from "../../../talos/config/yaml_read.ts";
import { checkJobProblem } from "../evidence/check_job.ts";

/** A pair of Job manifests. An omitted Job is empty. */
export interface Hook {
  readonly name: string;
  /** With `cluster`, the machines that are down at the same time share one pair. */
  readonly scope: "cluster" | "machine";
  readonly before: string;
  readonly after: string;
}

/**
 * Characters of a cluster's hooks.
 *
 * @limit Rollouts
 */
const MAX_HOOKS_LENGTH = 16_384;

const KEYS: readonly string[] = ["name", "scope", "before", "after"];

/** The hooks, or an error text that follows the name of the setting in a message. */
export function readHooks(text = ""): Hook[] | string {
  if (text.trim() === "") return [];
  if (text.length > MAX_HOOKS_LENGTH) {
    return `has ${text.length} characters, the limit is ${MAX_HOOKS_LENGTH}`;
  }
  let items: unknown;
  try {
    items = JSON.parse(JSON.stringify(
      parseSimpleYaml(text) ?? [],
      (_, value) => typeof value === "bigint" ? Number(value) : value,
    ));
  } catch (error) {
    if (codeOf(error) !== "invalidArgument") throw error;
    return `must be a YAML list of hooks: ${formatError(error)}`;
  }
  if (!Array.isArray(items)) return `must be a YAML list of hooks with the keys ${KEYS.join(", ")}`;
  const hooks: Hook[] = [];
  for (const [index, item] of items.entries()) {
    const hook = readHook(item);
    if (typeof hook === "string") return `has an invalid hook (number ${index + 1}): ${hook}`;
    if (hooks.some(({ name }) => name === hook.name)) return `has two hooks named "${hook.name}"`;
    hooks.push(hook);
  }
  return hooks;
}

function readHook(item: unknown): Hook | string {
  const fields = asTree(item);
  const unknown = Object.keys(fields).find((key) => !KEYS.includes(key));
  if (unknown !== undefined) {
    return `${JSON.stringify(unknown.slice(0, 80))} is none of the keys ${KEYS.join(", ")}`;
  }
  const name = asText(fields.name);
  if (!isHookName(name)) {
    return 'name must have 1 to 30 lowercase letters, digits and hyphens, and not be "default"';
  }
  const scope = asText(fields.scope).toLowerCase();
  if (scope !== "cluster" && scope !== "machine") {
    return 'scope must be "machine", or "cluster" if the Jobs change a state that machines share';
  }
  const jobs = { before: jobTextOf(fields.before), after: jobTextOf(fields.after) };
  if (jobs.before === "" && jobs.after === "") return "it needs a Job in before or in after";
  for (const [key, job] of Object.entries(jobs)) {
    const problem = job && checkJobProblem(job);
    if (problem) return `${key} ${problem}`;
  }
  return { name, scope, ...jobs };
}

/** A Job may also be a block of text, as in a KubernetesHealthCheck. */
function jobTextOf(value: unknown): string {
  if (value === undefined || value === null) return "";
  return typeof value === "string" ? value : JSON.stringify(value);
}

/** Returns the validation error of the setting, or `undefined` if it is valid. */
export function hooksProblem(text: string): string | undefined {
  const hooks = readHooks(text);
  return typeof hooks === "string" ? hooks : undefined;
}
