// SPDX-License-Identifier: AGPL-3.0-or-later

/** Parses and formats `host:port` addresses, with IPv6 hosts in brackets. @module */

import { isIP } from "node:net";
import { CodedError } from "../base/errors.ts";

/** A host and a port. */
export interface HostPort {
  /** A name or an IP address without brackets; empty where none was given. */
  readonly host: string;
  readonly port: number;
}

/**
 * Parses `host:port`; `undefined` if invalid. As in a listen address, the host may be empty and the
 * port 0.
 */
export function parseHostPort(text: string): HostPort | undefined {
  const parts = /^(?:\[([0-9a-fA-F:.]+)\]|([^:\s/[\]]*)):([0-9]{1,5})$/.exec(text);
  if (parts === null) return undefined;
  const [, bracketed, plain = "", digits = ""] = parts;
  const port = Number(digits);
  if (port > 65_535) return undefined;
  if (bracketed !== undefined && isIP(bracketed) === 0) return undefined;
  return { host: bracketed ?? plain, port };
}

/**
 * Reads an address to dial, which has a host and a port.
 *
 * @param what Names the address in the error.
 * @throws CodedError `invalidArgument`
 */
export function readHostPort(text: string, what: string): HostPort {
  const parsed = parseHostPort(text);
  if (parsed !== undefined && parsed.host !== "" && parsed.port > 0) return parsed;
  throw new CodedError(
    "invalidArgument",
    `Cannot read ${what}: it must be "<host>:<port>": got "${text}"`,
  );
}

/** Formats `host:port`, with an IPv6 host in brackets. */
export function formatHostPort({ host, port }: HostPort): string {
  return host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
}
