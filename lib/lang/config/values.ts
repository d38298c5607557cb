// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Parsers for the value types of configuration keys, such as strings, numbers, URLs and durations.
 *
 * @module
 */

import { isIP } from "node:net";
import { isDnsLabel } from "../dns_label.ts";
import { parseDuration } from "../duration.ts";
import { type HostPort, parseHostPort } from "../host_port.ts";
import { parseSize as readSize } from "../size.ts";
import { parseVersion as readVersion } from "../version.ts";
import type { PortRange } from "../../base/port_range.ts";
import { Secret } from "../../base/redact.ts";
import { type Parsed, type Parser, parserOf } from "./schema.ts";

/** Reads a non-empty string. */
export function parseText(value: unknown): Parsed<string> {
  if (typeof value === "string" && value !== "") return { ok: value };
  return { rule: "must be a non-empty string" };
}

/** Reads a string that may be empty. */
export function parseAnyText(value: unknown): Parsed<string> {
  return typeof value === "string" ? { ok: value } : { rule: "must be a string" };
}

/** Reads `true` or `false`. */
export const parseFlag: Parser<boolean> = parserOf(
  { type: "boolean" },
  (value) => typeof value === "boolean" ? { ok: value } : { rule: "must be true or false" },
);

/** Reads one of several words, or an alias that messages do not offer. */
export function parseOneOf<const W extends string>(
  words: readonly W[],
  aliases: readonly W[] = [],
): Parser<W> {
  const all = [...words, ...aliases];
  return parserOf({ type: "string", enum: all }, (value) => {
    const word = all.find((candidate) => candidate === value);
    return word === undefined ? { rule: `must be one of ${words.join(", ")}` } : { ok: word };
  });
}

/** Reads a whole number within bounds. */
export function parseIntegerInRange(minimum: number, maximum: number): Parser<number> {
  return parserOf(
    { type: "integer", minimum, maximum },
    (value) =>
      typeof value === "number" && Number.isInteger(value) && value >= minimum && value <= maximum
        ? { ok: value }
        : { rule: `must be a whole number from ${minimum} to ${maximum}` },
  );
}

/** Trims an address. Returns "", which is no valid address, for hidden characters inside it. */
function addressText(value: unknown): string {
  const text = typeof value === "string" ? value.trim() : "";
  return /[\s\p{C}]/u.test(text) ? "" : text;
}

/** Reads the address to listen on; without a host it is every interface. */
export function parseBind(value: unknown): Parsed<HostPort> {
  const parsed = parseHostPort(addressText(value));
  if (parsed === undefined) return { rule: 'must be "<host>:<port>" with a port up to 65535' };
  return { ok: parsed };
}

/** Reads an advertised address, which needs a host and a port. */
export function parseEndpoint(value: unknown): Parsed<HostPort> {
  const parsed = parseHostPort(addressText(value));
  if (parsed !== undefined && parsed.host !== "" && parsed.port > 0) return { ok: parsed };
  return { rule: 'must be "<host>:<port>" with a host and a port from 1 to 65535' };
}

/** The address that machines dial, and whether they do it over TLS. */
export interface MachineApiUrl extends HostPort {
  readonly scheme: "grpc" | "https";
  /** The value had no scheme, so a server that has served plain text goes on with that. */
  readonly isSchemeImplied?: true;
}

/** Reads the address that machines dial: `grpc://` without, `https://` with TLS. */
export function parseMachineApiUrl(value: unknown): Parsed<MachineApiUrl> {
  const parts = /^(grpc|https):\/\/(.*)$/.exec(addressText(value));
  const parsed = parts === null ? undefined : parseEndpoint(parts[2]);
  if (parsed !== undefined && "ok" in parsed) {
    return { ok: { ...parsed.ok, scheme: parts?.[1] === "https" ? "https" : "grpc" } };
  }
  return {
    rule: 'must be "https://<host>:<port>" with a host and an explicit port, ' +
      "or the same with grpc:// for plain text",
  };
}

/** Like {@linkcode parseMachineApiUrl}, and also reads an address without a scheme. */
export function parseAdvertisedUrl(value: unknown): Parsed<MachineApiUrl> {
  const text = addressText(value);
  if (text.includes("/")) return parseMachineApiUrl(text);
  const parsed = parseMachineApiUrl(`https://${text}`);
  return "ok" in parsed ? { ok: { ...parsed.ok, isSchemeImplied: true } } : parsed;
}

/** Reads an `http://` or `https://` URL; the result has no slash at its end. */
export function parseWebUrl(given: unknown): Parsed<string> {
  const value = addressText(given);
  const rule =
    "must be an http:// or https:// URL with a host and without user, query, fragment or spaces";
  if (!/^https?:\/\//.test(value)) return { rule };
  if (!URL.canParse(value)) return { rule };
  const url = new URL(value);
  const plain = url.hostname !== "" && url.username === "" && url.password === "" &&
    !value.includes("?") && !value.includes("#") && !/^https?:\/\/[^/]*@/.test(value);
  return plain ? { ok: value.replace(/\/+$/, "") } : { rule };
}

/** Reads a URL that may be left empty. */
export function parseOptionalWebUrl(value: unknown): Parsed<string> {
  return value === "" ? { ok: "" } : parseWebUrl(value);
}

/** Tells whether the host of a URL is an IP address. */
export function hasIpHost(url: string): boolean {
  return isIP(new URL(url).hostname.replace(/^\[|\]$/g, "")) !== 0;
}

/** Reads a duration such as `10m` or `4m35s` in milliseconds, at least `minimumMs`. */
export function parseTimeSpan(
  minimumMs: number,
  minimumText: string,
): (value: unknown) => Parsed<number> {
  const rule = `must be a duration such as "90s", "10m" or "168h", ${minimumText}`;
  return (value) => {
    const seconds = typeof value === "string" ? parseDuration(value) : undefined;
    const ms = Math.round((seconds ?? NaN) * 1000);
    return Number.isSafeInteger(ms) && ms >= minimumMs ? { ok: ms } : { rule };
  };
}

/** Reads a size such as `64MiB` in bytes. */
export function parseSize(value: unknown): Parsed<number> {
  const isSize = typeof value === "string" && /^[1-9][0-9]{0,9}(?:KiB|MiB|GiB|TiB)$/.test(value);
  const bytes = isSize ? readSize(value) : undefined;
  return bytes === undefined
    ? { rule: 'must be a size such as "64MiB" or "10GiB"' }
    : { ok: bytes };
}

/** Reads `<first>-<last>`. */
export function parsePortRange(value: unknown): Parsed<PortRange> {
  const parts = typeof value === "string" ? /^([0-9]{1,5})-([0-9]{1,5})$/.exec(value) : null;
  const [first, last] = [Number(parts?.[1] ?? 0), Number(parts?.[2] ?? 0)];
  if (first >= 1 && last <= 65535 && first <= last) return { ok: { first, last } };
  return {
    rule: 'must be "<first>-<last>" with ports from 1 to 65535, the first not above the last',
  };
}

/** Reads a DNS-1123 label. */
export function parseDnsLabel(value: unknown): Parsed<string> {
  if (typeof value === "string" && isDnsLabel(value)) {
    return { ok: value };
  }
  return { rule: "must be a DNS-1123 label: up to 63 of a-z, 0-9 and -, no - at either end" };
}

/** Reads a version with or without a leading `v`, which is dropped. */
export function parseVersion(value: unknown): Parsed<string> {
  if (typeof value === "string" && readVersion(value) !== undefined) {
    return { ok: value.replace(/^v/, "") };
  }
  return { rule: 'must be a version such as "1.12.10", in quotes' };
}

/** Reads a version that may be left empty. */
export function parseOptionalVersion(value: unknown): Parsed<string> {
  return value === "" ? { ok: "" } : parseVersion(value);
}

/** Reads a password; `undefined` for an empty one. */
export function parseOptionalSecret(value: unknown): Parsed<Secret | undefined> {
  if (typeof value !== "string") return { rule: "must be a string; put it in quotes" };
  return { ok: value === "" ? undefined : new Secret(value) };
}

/** Reads a plain join token: no version prefix, at most 1024 bytes, no space at either end. */
export function parseJoinToken(value: unknown): Parsed<Secret | undefined> {
  if (value === "") return { ok: undefined };
  if (typeof value !== "string") return { rule: "must be a string" };
  const rule =
    'must be a plain token: no prefix such as "v1:", at most 1024 bytes, no space at either end';
  const plain = !/^v[0-9]+:/.test(value) && new TextEncoder().encode(value).length <= 1024 &&
    value.trim() === value;
  return plain ? { ok: new Secret(value) } : { rule };
}

/** Reads the path of a file that SQLite opens. */
export function parseDatabasePath(value: unknown): Parsed<string> {
  if (typeof value === "string" && value !== "" && !value.includes("?")) return { ok: value };
  return { rule: 'must be the path of a file, without "?"' };
}

/**
 * Reads the name of the file or environment variable that holds a key. Later messages quote the
 * name, so a value that looks like the key itself is refused.
 */
export function parseKeyLocation(value: unknown): Parsed<string> {
  const isKey = typeof value === "string" &&
    /-----BEGIN |^LS0tLS1CRUdJT|^[A-Za-z0-9+/]{43}=\s*$/.test(value);
  return isKey ? { rule: "must be the location of the key, not the key itself" } : parseText(value);
}

/** Reads a URL without a path, and returns its origin as browsers serialize it. */
export function parseOrigin(value: unknown): Parsed<string> {
  const parsed = parseWebUrl(value);
  if (!("ok" in parsed)) return parsed;
  const { origin, pathname } = new URL(parsed.ok);
  return pathname === "/"
    ? { ok: origin }
    : { rule: "must have no path: gRPC clients do not support one" };
}
