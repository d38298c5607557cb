// SPDX-License-Identifier: AGPL-3.0-or-later

/** Shared helpers of the document validators, for reading values and reporting findings. @module */

import { redactUrl } from "../../../lib/base/redact.ts";
import { boundariesOfSubnet, canonicalAddress, canonicalPrefix } from "../../../lib/lang/ip.ts";
import { parseDuration } from "../../../lib/lang/duration.ts";
import { showText } from "../../../lib/lang/yaml/shown.ts";
import type { Fields } from "../schema/decode.ts";

/** Collects the errors and warnings of one document. */
export interface Checks {
  readonly errors: CheckFinding[];
  readonly warnings: CheckFinding[];
  /** The Talos minor version that must accept the configuration; `Infinity` means the newest. */
  readonly minor: number;
  /** The patch release of that minor version; `Infinity` means the newest. */
  readonly patch: number;
}

/** One finding, with the path of the field if a single field causes it. */
export interface CheckFinding {
  readonly message: string;
  readonly path: string | undefined;
}

/** A check of one kind of document. */
export type DocumentCheck = (checks: Checks, value: Fields) => void;

/** Creates an empty collector of findings. */
export function newChecks(minor: number, patch: number): Checks {
  return { errors: [], warnings: [], minor, patch };
}

/**
 * Whether a rule holds in the Talos that is checked.
 *
 * @param releases The first release with the rule, such as `1.14.3`, after those of older minor
 * versions to which it was backported.
 */
export function isFrom({ minor, patch }: Checks, ...releases: readonly string[]): boolean {
  return releases.some((release, at) => {
    const [, first = 0, firstPatch = 0] = release.split(".").map(Number);
    return minor === first ? patch >= firstPatch : minor > first && at === releases.length - 1;
  });
}

/** A rule applied to a value: whether it is broken, the field, and the message. */
export type Rule = readonly [isBroken: boolean, path: string, message: string];

/** Adds an error for each broken rule. */
export function addErrors(checks: Checks, ...rules: readonly Rule[]): void {
  for (const [isBroken, path, message] of rules) if (isBroken) addError(checks, message, path);
}

/** Adds an error if there is a problem, whose text follows the prefix. */
export function addProblem(
  checks: Checks,
  problem: string | undefined,
  path?: string,
  prefix = "",
): void {
  if (problem !== undefined) addError(checks, prefix + problem, path);
}

/** The message of the first rule that is broken. */
export function firstProblem(
  ...rules: readonly (readonly [isBroken: boolean, message: string])[]
): string | undefined {
  return rules.find(([isBroken]) => isBroken)?.[1];
}

/** Adds an error. */
export function addError(checks: Checks, message: string, path?: string): void {
  checks.errors.push({ message, path });
}

/** Adds a warning. */
export function addWarning(checks: Checks, message: string, path?: string): void {
  checks.warnings.push({ message, path });
}

/** The value at a path such as `machine.network`, or `undefined`. */
export function pick(root: unknown, path: string): unknown {
  let value = root;
  for (const step of path.split(".")) {
    if (value instanceof Map) value = value.get(step);
    else if (isFields(value)) value = value[step];
    else return undefined;
  }
  return value ?? undefined;
}

/** The text at a path; empty when there is none. */
export function pickText(root: unknown, path: string): string {
  const value = pick(root, path);
  return typeof value === "string" ? value : "";
}

/** The number at a path; 0 when there is none. */
export function pickNumber(root: unknown, path: string): number {
  const value = pick(root, path);
  return typeof value === "number" || typeof value === "bigint" ? Number(value) : 0;
}

/** The duration at a path in seconds; 0 when there is none. */
export function pickSeconds(root: unknown, path: string): number {
  return parseDuration(pickText(root, path)) ?? 0;
}

/** Whether there is a value at a path. */
export function isPresent(root: unknown, path: string): boolean {
  return pick(root, path) !== undefined;
}

/** Whether an item before the one at an index equals it. */
export function isRepeated<T>(items: readonly T[], at: number): boolean {
  return items.indexOf(items[at] as T) < at;
}

/** Whether the value at a path is true. */
export function isTrue(root: unknown, path: string): boolean {
  return pick(root, path) === true;
}

/** The list at a path; empty when there is none. */
export function pickList(root: unknown, path: string): readonly unknown[] {
  const value = pick(root, path);
  return Array.isArray(value) ? value : [];
}

/** The texts at a path; empty when there are none. */
export function pickTexts(root: unknown, path: string): readonly string[] {
  return pickList(root, path).filter((item) => typeof item === "string");
}

/** Names and values of the mapping at a path; empty when there is none. */
export function pickEntries(root: unknown, path: string): readonly (readonly [string, unknown])[] {
  const value = pick(root, path);
  if (value instanceof Map) return [...value as Map<string, unknown>];
  return isFields(value) ? Object.entries(value) : [];
}

function isFields(value: unknown): value is Fields {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/** Reports a document without a name. */
export function requireName(
  checks: Checks,
  value: Fields,
  message = "name must be specified",
): void {
  if (pickText(value, "name") === "") addError(checks, message, "name");
}

/** Whether a text is a network or an address, possibly negated by a leading `!`. */
export function isSubnet(text: string): boolean {
  const subnet = text.replace(/^!/, "");
  return canonicalPrefix(subnet) !== undefined || canonicalAddress(subnet) !== undefined;
}

/** Reports each item of a list that is not a subnet. */
export function checkSubnetList(checks: Checks, value: Fields, path: string, what: string): void {
  for (const subnet of pickTexts(value, path)) {
    if (isSubnet(subnet)) continue;
    addError(checks, `${what} is not valid: ${quote(subnet.replace(/^!/, ""))}`, path);
  }
}

/** A valid prefix without its host bits. */
export function maskPrefix(prefix: string): string {
  return canonicalPrefix(`${boundariesOfSubnet(prefix)[0]}/${prefix.split("/")[1]}`) ?? prefix;
}

/** Whether a text is an address, with or without a prefix length. */
export function isAddressOrPrefix(text: string): boolean {
  return (text.includes("/") ? canonicalPrefix(text) : canonicalAddress(text)) !== undefined;
}

/** The URL components that validation needs; a missing component is empty. */
export interface UrlParts {
  readonly scheme: string;
  readonly host: string;
  readonly port: string;
  readonly path: string;
}

/** Splits a URL into the components that validation needs. */
export function splitUrl(url: string): UrlParts {
  const match =
    /^(?:([a-z][a-z0-9+.-]*):)?(?:\/\/(?:[^/?#@]*@)?(\[[^\]]*\]|[^:/?#]*)(?::(\d*))?)?([^?#]*)/i
      .exec(url);
  return {
    scheme: (match?.[1] ?? "").toLowerCase(),
    host: match?.[2] ?? "",
    port: match?.[3] ?? "",
    path: match?.[4] ?? "",
  };
}

/** Why a URL cannot be an endpoint, or `undefined`. */
export function endpointProblem(url: string): string | undefined {
  const { host, port } = splitUrl(url);
  if (host === "" || host === "[]") return "hostname must not be blank";
  if (port !== "" && (Number(port) < 1 || Number(port) > 65_535)) {
    return "port number must be between 1 and 65535";
  }
  return undefined;
}

/** A URL in double quotes without what may be a secret: credentials and parameters. */
export function quoteUrl(url: string): string {
  return quote(redactUrl(url));
}

/** A text in double quotes, as messages show it. */
export function quote(text: string): string {
  return JSON.stringify(showText(text));
}
