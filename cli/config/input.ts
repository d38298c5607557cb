// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Flag parsing and error output shared by the subcommands of `batuta config`.
 *
 * @module
 */

import { CodedError, codeOf, formatError } from "../../lib/base/errors.ts";
import { usageError } from "../usage.ts";

/** Flags of `batuta config generate`. */
export interface GenerateFlags {
  readonly input?: string;
  readonly bundle?: string;
  readonly clusterName?: string;
  readonly endpoint?: string;
  readonly kubernetesVersion?: string;
  readonly contract?: string;
  readonly machineType?: string;
  readonly patch?: readonly string[];
  readonly options?: string;
  readonly installDisk?: string;
  readonly installImage?: string;
  readonly san?: readonly string[];
  readonly allowScheduling?: boolean;
  readonly dnsDomain?: string;
  readonly kubePrismPort?: string;
  readonly sysctl?: readonly string[];
  readonly skipInstallDocument?: boolean;
}

/** Converts flags to the operation that an input file would describe. */
export function toOperation(op: "generate", flags: GenerateFlags) {
  const required = (
    name: "bundle" | "clusterName" | "endpoint" | "kubernetesVersion" | "contract" | "machineType",
  ) => {
    const value = flags[name];
    if (value !== undefined) return name === "bundle" ? value : value.trim();
    const flag = name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
    throw usageError(`--${flag} or --input is required`);
  };
  return {
    op,
    bundleFile: required("bundle"),
    clusterName: required("clusterName"),
    endpoint: required("endpoint"),
    kubernetesVersion: required("kubernetesVersion").replace(/^v/, ""),
    contract: required("contract"),
    machineType: required("machineType"),
    options: { ...parseOptions(flags.options), ...optionFlags(flags) },
  };
}

function optionFlags(flags: GenerateFlags) {
  const sysctls = (flags.sysctl ?? []).map((text) => {
    const at = text.indexOf("=");
    if (at < 1) throw usageError(`--sysctl must be name=value: got "${text}"`);
    return [text.slice(0, at), text.slice(at + 1)] as const;
  });
  return {
    ...(flags.installDisk === undefined ? {} : { installDisk: flags.installDisk.trim() }),
    ...(flags.installImage === undefined ? {} : { installImage: flags.installImage.trim() }),
    ...(flags.san?.length
      ? { additionalSubjectAltNames: flags.san.map((name) => name.trim()) }
      : {}),
    ...(flags.allowScheduling === true ? { allowSchedulingOnControlPlanes: true } : {}),
    ...(flags.dnsDomain === undefined ? {} : { dnsDomain: flags.dnsDomain.trim() }),
    ...(flags.kubePrismPort === undefined ? {} : { kubePrismPort: parsePort(flags.kubePrismPort) }),
    ...(sysctls.length === 0 ? {} : { sysctls: Object.fromEntries(sysctls) }),
    ...(flags.skipInstallDocument === true ? { skipUnattendedInstallConfig: true } : {}),
  };
}

function parsePort(text: string): number {
  if (!/^\d{1,5}$/.test(text) || Number(text) > 65_535) {
    throw usageError(`--kube-prism-port must be a port number: got "${text}"`);
  }
  return Number(text);
}

function parseOptions(text: string | undefined): Record<string, unknown> {
  if (text === undefined) return {};
  try {
    const value: unknown = JSON.parse(text);
    if (typeof value === "object" && value !== null && !Array.isArray(value)) {
      return value as Record<string, unknown>;
    }
  } catch {
    // The usage error below is clearer than the JSON parser's message.
  }
  throw usageError("--options must be a JSON object");
}

/** Runs `run` and prefixes its error with the file name. */
export function inFile<T>(file: string | undefined, run: () => T): T {
  try {
    return run();
  } catch (error) {
    if (file === undefined || !(error instanceof CodedError)) throw error;
    const { code, message, cause, details } = error;
    throw new CodedError(code, `${file}: ${message}`, { cause, details });
  }
}

/**
 * Runs an operation of an input file: scripts compare its errors with those of Talos's own tools,
 * so the causes that Batuta adds are omitted.
 */
export async function withoutErrorCauses<T>(run: () => Promise<T>): Promise<T> {
  try {
    return await run();
  } catch (error) {
    if (codeOf(error) !== "invalidArgument" || !(error instanceof Error)) throw error;
    throw new CodedError("invalidArgument", error.message);
  }
}

/** Prints the error of an operation, if any, and sets the exit code. */
export function finish(error: string | undefined): void {
  if (error === undefined) return;
  console.error(error);
  Deno.exitCode = 1;
}

/**
 * Wraps the action of a subcommand: an error is printed without the `batuta:` prefix, because
 * scripts compare it with the output of Talos's own tools.
 */
export function withPlainErrors<Args extends unknown[]>(
  action: (...args: Args) => Promise<void>,
): (...args: Args) => Promise<void> {
  return async (...args) => {
    try {
      await action(...args);
    } catch (error) {
      if (!(error instanceof CodedError)) throw error;
      console.error(formatError(error));
      Deno.exitCode = 1;
    }
  };
}

/** The fields of a finding that {@linkcode printFindings} uses. */
interface ShownFinding {
  readonly severity: string;
  readonly message: string;
  readonly document?: string;
  readonly path?: string;
  readonly line?: number;
  readonly column?: number;
}

/** Prints findings with their positions, but not the source text, which may be a secret. */
export function printFindings(file: string, findings: readonly ShownFinding[]): void {
  for (const { severity, message, document, path, line, column } of findings) {
    const at = line === undefined ? file : `${file}:${line}:${column}`;
    const what = [document, path].filter((part) => part !== undefined).join(" ");
    console.error(`${at}: ${severity}: ${what === "" ? "" : `${what}: `}${message.trimEnd()}`);
  }
}
