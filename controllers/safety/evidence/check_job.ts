// SPDX-License-Identifier: AGPL-3.0-or-later

/** Parses and validates the Job manifest of a KubernetesHealthCheck. @module */

import { codeOf, formatError } from "../../../lib/base/errors.ts";
import type { JobRun } from "../../../adapters/kubernetes/jobs.ts";
import { parseSimpleYaml } from "../../../talos/config/yaml_read.ts";
import { type Tree, treeOf } from "../../../talos/config/schematic_text.ts";

const MAX_LENGTH = 64 * 1024;

/** The Job with its namespace, or an error text that follows the field name in a message. */
export function readCheckJob(text: string): Pick<JobRun, "namespace" | "object"> | string {
  if (text.length > MAX_LENGTH) return `has ${text.length} characters, the limit is ${MAX_LENGTH}`;
  let object: Tree;
  try {
    const json = JSON.stringify(
      parseSimpleYaml(text),
      (_, value) => typeof value === "bigint" ? Number(value) : value,
    );
    object = treeOf(JSON.parse(json));
  } catch (error) {
    if (codeOf(error) !== "invalidArgument") throw error;
    return `must be one Job in YAML: ${formatError(error)}`;
  }
  const { apiVersion = "batch/v1", kind = "Job", metadata, spec } = object;
  if (apiVersion !== "batch/v1" || kind !== "Job") return "must be a Job of batch/v1";
  const { containers } = treeOf(treeOf(treeOf(spec).template).spec);
  if (!Array.isArray(containers) || containers.length !== 1) {
    return "must have exactly one item in spec.template.spec.containers";
  }
  const namespace = treeOf(metadata).namespace || "default";
  return typeof namespace === "string" && /^[a-z0-9][a-z0-9-]{0,62}$/.test(namespace)
    ? { namespace, object }
    : "must have a DNS label as metadata.namespace";
}

/** Returns the validation error of a Job manifest, or `undefined` if it is valid. */
export function checkJobProblem(text: string): string | undefined {
  const job = readCheckJob(text);
  return typeof job === "string" ? job : undefined;
}
