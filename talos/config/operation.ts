// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Runs a configuration operation described in a JSON file, for `batuta config OP --input FILE`.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import { bundleFromYaml } from "./secrets/bundle.ts";
import { loadConfigWith, loadOptionsFor, refuseUnknownDocuments } from "./config_load.ts";
import { parseContract } from "./contract.ts";
import { diffWithHeader } from "./diff.ts";
import { generateConfig } from "./generate/generate.ts";
import { checkOptions, type GenerateOptions, type MachineType } from "./generate/input.ts";
import { checkNames, type ValueForm } from "./known_names.ts";
import { applyPatches, parsePatch } from "./patch/patch.ts";
import { profileBundle, profileTalosconfig } from "./secrets/profile.ts";
import { redactConfig } from "./redact.ts";
import { parseTalosconfig } from "./secrets/talosconfig.ts";
import { validateConfig, type ValidationMode } from "./validate/validate.ts";
import { reportFindings } from "./validate/report.ts";

/** Operations that can be described by data. */
export const OPERATIONS = ["generate", "patch", "validate", "redact", "diff", "profile"] as const;

/** One of {@linkcode OPERATIONS}. */
export type OperationName = typeof OPERATIONS[number];

/** Fields that are allowed but ignored: they describe the file and how to compare its result. */
const NOTES = ["note", "clock", "compare", "errorMatch"] as const;

/** An operation with its inputs; file names are resolved by the caller. */
export interface Operation {
  readonly op: OperationName;
  /** A configuration to work on, instead of a generated one. */
  readonly base?: string;
  readonly bundleFile?: string;
  readonly talosconfigFile?: string;
  readonly clusterName?: string;
  readonly endpoint?: string;
  readonly kubernetesVersion?: string;
  readonly contract?: string;
  readonly machineType?: string;
  readonly options?: GenerateOptions;
  readonly patchFiles?: readonly string[];
  readonly redact?: boolean;
  readonly mode?: ValidationMode;
  readonly strict?: boolean;
  readonly talosVersion?: string;
}

const FIELD_FORMS: Readonly<Record<keyof Operation | typeof NOTES[number], ValueForm>> = {
  op: "a string",
  base: "a string",
  bundleFile: "a string",
  talosconfigFile: "a string",
  clusterName: "a string",
  endpoint: "a string",
  kubernetesVersion: "a string",
  contract: "a string",
  machineType: "a string",
  options: "a mapping",
  patchFiles: "a list of strings",
  redact: "true or false",
  mode: "a string",
  strict: "true or false",
  talosVersion: "a string",
  note: "a string",
  clock: "a string",
  compare: "a string",
  errorMatch: "a string",
};

/** The output of an operation. */
export interface OperationOutput {
  readonly stdout: string;
  /** An error that is part of the result, such as a validation failure. */
  readonly error?: string;
}

/** Reads an operation from JSON. */
export function parseOperation(text: string): Operation {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    throw new CodedError(
      "invalidArgument",
      "Cannot read operation: want a JSON object that describes a Talos config operation",
    );
  }
  const op = typeof value === "object" && value !== null
    ? (value as { op?: unknown }).op
    : undefined;
  if (!OPERATIONS.some((name) => name === op)) {
    const known = OPERATIONS.join(", ");
    throw new CodedError(
      "invalidArgument",
      `Cannot read operation: op must be one of ${known} (the "op" field of a Talos config operation)`,
    );
  }
  const operation = value as Operation;
  checkNames("operation", operation, FIELD_FORMS);
  if (!["metal", "cloud", "container"].includes(operation.mode ?? "metal")) {
    throw new CodedError(
      "invalidArgument",
      `Cannot read operation: mode must be metal, cloud or container: got "${operation.mode}" (the Talos runtime mode to validate for)`,
    );
  }
  return operation;
}

/**
 * Runs an operation.
 *
 * @param readFile Reads a file that the operation names.
 * @throws CodedError When the operation fails; its message is the expected error.
 */
export async function runOperation(
  operation: Operation,
  readFile: (name: string) => string,
): Promise<OperationOutput> {
  if (operation.op === "profile") return { stdout: await profile(operation, readFile) };
  const base = operation.base ?? generate(operation, readFile);
  const patches = (operation.patchFiles ?? []).map(readFile);
  const options = loadOptionsFor(operation.talosVersion);
  const config = applyPatches(base, patches, options);
  if (operation.op === "redact" || operation.redact === true) loadConfigWith(config, options);
  for (const patch of patches) {
    if (parsePatch(patch).form === "strategic") {
      refuseUnknownDocuments(patch, operation.talosVersion);
    }
  }
  switch (operation.op) {
    case "validate":
      return validate(config, operation);
    case "redact":
      return { stdout: redactConfig(config) };
    case "diff": {
      const show = (text: string) => operation.redact === true ? redactConfig(text) : text;
      return { stdout: diffWithHeader(show(base), show(config)) };
    }
    default:
      return { stdout: operation.redact === true ? redactConfig(config) : config };
  }
}

function required(operation: Operation, name: keyof Operation): string {
  const value = operation[name];
  if (typeof value !== "string") {
    throw new CodedError(
      "invalidArgument",
      `Cannot run "${operation.op}": "${name}" is missing from the JSON of this Talos config operation`,
    );
  }
  return value;
}

function generate(operation: Operation, readFile: (name: string) => string): string {
  const options = operation.options ?? {};
  checkOptions(options);
  return generateConfig({
    bundle: bundleFromYaml(readFile(required(operation, "bundleFile"))),
    clusterName: required(operation, "clusterName"),
    endpoint: required(operation, "endpoint"),
    kubernetesVersion: required(operation, "kubernetesVersion"),
    contract: parseContract(required(operation, "contract")),
    // The generator rejects any other type, and names it in the error.
    machineType: required(operation, "machineType") as MachineType,
    options,
  });
}

function validate(config: string, operation: Operation): OperationOutput {
  // A configuration that cannot be loaded fails with the loader's own message.
  loadConfigWith(config, loadOptionsFor(operation.talosVersion));
  refuseUnknownDocuments(config, operation.talosVersion);
  const findings = validateConfig(config, {
    mode: operation.mode ?? "metal",
    strict: operation.strict ?? false,
    ...(operation.talosVersion === undefined ? {} : { talosVersion: operation.talosVersion }),
  });
  const report = reportFindings(findings);
  const stdout = JSON.stringify(report, null, 2) + "\n";
  return report.text === undefined ? { stdout } : { stdout, error: report.text };
}

async function profile(operation: Operation, readFile: (name: string) => string): Promise<string> {
  const profiles = operation.talosconfigFile === undefined
    ? await profileBundle(bundleFromYaml(readFile(required(operation, "bundleFile"))))
    : await profileTalosconfig(parseTalosconfig(readFile(operation.talosconfigFile)));
  return JSON.stringify(profiles, null, 2) + "\n";
}
