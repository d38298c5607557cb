// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads the file of `--settings`: a cluster template, of which only the Cluster's annotations count,
 * or a mapping with the options of `batuta ctl cluster set`.
 *
 * @module
 */

import { asTree, type Tree } from "../../adapters/kubernetes/objects.ts";
import { readHealthChecks } from "../../controllers/safety/evidence/check_syntax.ts";
import { readHooks } from "../../controllers/safety/guards/hook_syntax.ts";
import { CodedError, codeOf, formatError } from "../../lib/base/errors.ts";
import { parseValues } from "../../lib/lang/yaml/value.ts";
import type { ClusterMaintenanceSpec } from "../../proto/gen/batuta/maintenance_pb.ts";
import type { Setting } from "../../resources/cluster/setting_declaration.ts";
import { readTypedValue, settingsIn } from "../../resources/cluster/setting_fields.ts";
import { listOf } from "../../resources/cluster/setting_syntax.ts";
import { SETTINGS } from "../../resources/cluster/settings.ts";
import { checkTestSettings } from "../../resources/maintenance/maintenance_rules.ts";
import type { ApplyOptions } from "./ports.ts";

/** The settings of the cluster, as a server stores them. */
export interface ApplySettings {
  readonly annotations: Readonly<Record<string, string>>;
  readonly maintenance: Pick<
    ClusterMaintenanceSpec,
    "networkTrial" | "controlPlaneWatch" | "skippedProbes"
  >;
}

const PREFIX = "batuta.altlinux.org/";
const BY_NAME = new Map<string, Setting>(
  [...settingsIn("Disruptions"), SETTINGS.probeImage].map((each) => [
    each.key.slice(PREFIX.length),
    each,
  ]),
);
/** By the field that stores each. */
const TIMINGS = {
  networkTrial: "trial",
  controlPlaneWatch: "control-plane-watch",
  skippedProbes: "skip-probes",
} as const;
const NAMES: readonly string[] = [...BY_NAME.keys(), ...Object.values(TIMINGS)];

const PARSERS = new Map<Setting, (text: string) => unknown>([
  [SETTINGS.healthChecks, readHealthChecks],
  [SETTINGS.hooks, readHooks],
]);

function invalid(problem: string): CodedError {
  return new CodedError("invalidArgument", problem);
}

/** Also reads `healthChecks`, `--health-checks` and the key of the annotation. */
function nameOf(key: string): string {
  return key.replace(PREFIX, "").replace(/^--/, "").replace(/(?<=[a-z])(?=[A-Z])|_/g, "-")
    .toLowerCase();
}

function entriesOf(text: string): [name: string, value: unknown][] {
  const documents = parseValues(text).filter((each) => each !== null && each !== undefined);
  const cluster = documents.map(asTree).find(({ kind }) => kind === "Cluster");
  const named = (tree: Tree) =>
    Object.entries(tree).map(([key, value]): [string, unknown] => [nameOf(key), value]);
  if (cluster) return named(asTree(cluster.annotations)).filter(([name]) => BY_NAME.has(name));
  const [only = {}, other] = documents;
  if (other !== undefined || typeof only !== "object" || Array.isArray(only)) {
    throw invalid('it must be one mapping, such as "health-checks: […]", or a cluster template');
  }
  return named(asTree(only));
}

function textOf(name: string, value: unknown): string {
  if (typeof value !== "object" || value === null) return String(value ?? "default");
  if (!Array.isArray(value) || BY_NAME.get(name)?.isMultiline) return JSON.stringify(value);
  const nested = value.find((item) => typeof item === "object" && item !== null);
  if (nested) throw invalid(`${name} must list plain values: got ${JSON.stringify(nested)}`);
  return value.join(",") || "default";
}

function checkedAnnotation(name: string, setting: Setting, typed: string): [string, string][] {
  const text = readTypedValue(setting, typed);
  if (text === undefined) return [];
  const [rule, isValid] = setting.syntax ?? [];
  if (isValid?.(text) === false) throw invalid(`${name} must be ${rule}: got "${text}"`);
  const parsed = PARSERS.get(setting)?.(text);
  if (typeof parsed === "string") throw invalid(`${name} ${parsed}`);
  return [[setting.key, text]];
}

function parseSettings(text: string): ApplySettings {
  const typed = new Map<string, string>();
  for (const [name, value] of entriesOf(text)) {
    if (!NAMES.includes(name)) {
      throw invalid(`"${name}" is no setting; the settings are ${NAMES.toSorted().join(", ")}`);
    }
    if (typed.has(name)) throw invalid(`${name} is set twice`);
    typed.set(name, textOf(name, value));
  }
  const timing = (field: keyof typeof TIMINGS): string =>
    typed.get(TIMINGS[field])?.trim().toLowerCase().replace(/^(?:default|none)$/, "") ?? "";
  const maintenance = {
    networkTrial: timing("networkTrial"),
    controlPlaneWatch: timing("controlPlaneWatch"),
    skippedProbes: [...listOf(timing("skippedProbes"))],
  };
  checkTestSettings(maintenance, (field, rule) => {
    throw invalid(`${TIMINGS[field.replace("spec.", "") as keyof typeof TIMINGS]} ${rule}`);
  });
  const annotations = [...typed].flatMap(([name, value]) => {
    const setting = BY_NAME.get(name);
    return setting ? checkedAnnotation(name, setting, value) : [];
  });
  return { annotations: Object.fromEntries(annotations), maintenance };
}

/** @throws CodedError `invalidArgument` */
export function readSettings(
  { file, text }: ApplyOptions["settings"] = { file: "", text: "" },
): ApplySettings {
  try {
    return parseSettings(text);
  } catch (error) {
    if (codeOf(error) !== "invalidArgument") throw error;
    throw invalid(`Cannot use "${file}": ${formatError(error)}`);
  }
}
