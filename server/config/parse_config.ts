// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * From the text of a configuration document to a value that nobody has to check again.
 *
 * @module
 */

import { dirname, join } from "node:path";
import { CodedError } from "../../base/errors.ts";
import { parseYaml } from "../../lang/yaml/parse.ts";
import { toValue } from "../../lang/yaml/value.ts";
import type { HostPort } from "../../lang/host_port.ts";
import { type ConfigDocument, DOCUMENT } from "./document.ts";
import { checkRules, type PartialDocument } from "./rules.ts";
import type { Violation } from "./schema.ts";

/** A version that clusters may have. */
export interface OfferedVersion {
  readonly version: string;
  /** The version of Talos inside; equals `version` for an upstream release. */
  readonly talos: string;
  readonly kubernetes: readonly string[];
  readonly deprecated: boolean;
}

/** A configuration that was checked. */
export interface Config extends Omit<ConfigDocument, "talosVersions"> {
  readonly talosVersions: readonly OfferedVersion[];
  /** All addresses at which machines reach the tunnel; at least one. */
  readonly wireguardEndpoints: readonly HostPort[];
  /** The image factory's addresses with the defaults filled in, without a slash at the end. */
  readonly factoryUrls: { readonly base: string; readonly pxe: string };
  /** Where the dictionary of compressed fields is looked for. */
  readonly dictionaryPath: string;
  /** The file of the audit log, or `:memory:`. */
  readonly auditPath: string;
}

/**
 * Reads a configuration document.
 *
 * @throws CodedError `invalidArgument` that names every violation with path, value and rule; its
 *   details hold them as `violations`.
 */
export function parseConfig(text: string): Config {
  const violations: Violation[] = [];
  const report = (violation: Violation): void => void violations.push(violation);
  const source = readYaml(text, report);
  const document = violations.length === 0 ? DOCUMENT.read(source, "", report) : undefined;
  // What was reported is missing here, which the type of a complete document does not say.
  if (document !== undefined) checkRules(document as PartialDocument, source, report);
  if (violations.length > 0 || document === undefined) throw refuse(violations);
  return complete(document);
}

function readYaml(text: string, report: (violation: Violation) => void): unknown {
  try {
    const parsed = parseYaml(text);
    const [root, second] = parsed.roots;
    if (second !== undefined) {
      report({ path: "", value: undefined, rule: 'must be a single one: take away "---"' });
    }
    return root === undefined ? null : toValue(root.node, parsed);
  } catch (error) {
    if (!(error instanceof CodedError)) throw error;
    const { line, column, reason } = error.details;
    const hasPlace = typeof reason === "string";
    report({
      path: hasPlace ? `line ${line}, column ${column}` : "",
      value: undefined,
      rule: hasPlace ? `is not valid YAML: ${reason}` : `cannot be read: ${error.message}`,
    });
    return undefined;
  }
}

/** Puts a violation into words, as one line. */
function describeViolation({ path, value, rule }: Violation): string {
  const where = path === "" ? "the document" : path;
  return value === undefined
    ? `${where} ${rule}`
    : `${where} ${rule}: current value is ${JSON.stringify(value)}`;
}

function refuse(violations: readonly Violation[]): CodedError {
  const lines = violations.map((violation) => `\n  ${describeViolation(violation)}`);
  const count = violations.length === 1 ? "1 violation" : `${violations.length} violations`;
  return new CodedError(
    "invalidArgument",
    `Cannot use the configuration, ${count}:${lines.join("")}`,
    {
      details: { violations },
    },
  );
}

function complete(document: ConfigDocument): Config {
  const { advertisedEndpoint, advertisedEndpoints } = document.wireguard;
  const { baseUrl, pxeBaseUrl } = document.imageFactory;
  return {
    ...document,
    talosVersions: document.talosVersions.map((offered) => ({
      ...offered,
      talos: offered.talos === "" ? offered.version : offered.talos,
    })),
    wireguardEndpoints: [
      ...(advertisedEndpoint === undefined ? [] : [advertisedEndpoint]),
      ...advertisedEndpoints,
    ],
    factoryUrls: { base: baseUrl, pxe: pxeBaseUrl === "" ? pxeUrlOf(baseUrl) : pxeBaseUrl },
    auditPath: document.audit.path ?? auditPathOf(document),
    dictionaryPath: document.compression.dictionaryPath !== ""
      ? document.compression.dictionaryPath
      : join(dirname(document.state.sqlite.path), "config.1.zdict"),
  };
}

/** Beside a file that the server writes anyway, and named after it: servers may share a directory. */
function auditPathOf({ state, machineStore, wireguard }: ConfigDocument): string {
  const ofState = { sqlite: state.sqlite.path, kv: state.kv.path, etcd: "", memory: ":memory:" };
  const beside = ofState[state.kind] || (wireguard.enabled ? machineStore.path : ":memory:");
  return beside === ":memory:" ? beside : `${beside.replace(/\.sqlite$/, "")}-audit.sqlite`;
}

function pxeUrlOf(baseUrl: string): string {
  return baseUrl.replace(/^(https?:\/\/)/, "$1pxe.");
}
