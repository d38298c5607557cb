// SPDX-License-Identifier: AGPL-3.0-or-later

/** The `permissions` section of the server configuration. @module */

import { isIP } from "node:net";
import {
  list,
  type Parsed,
  type Report,
  requiredKey,
  type Schema,
  section,
} from "../../lib/lang/config/schema.ts";
import { parsePrefix } from "../../lib/lang/ip.ts";

const NAME = /^(?:\*\.)?[a-z\d_-]+(?:\.[a-z\d_-]+)*$/;

const RULE = 'must be a host name, "*.domain", an IP address or an IPv4 subnet, with an optional ' +
  'port, such as "git.example.org:22" or "10.0.0.0/8"; the runtime has no IPv6 subnets';

/** Converts an entry to the runtime's syntax. A URL stands for its host and port. */
export function parseAllowedHost(value: unknown): Parsed<string> {
  const text = typeof value === "string" ? value.trim().toLowerCase() : "";
  if (/^https?:\/\//.test(text)) {
    return URL.canParse(text) ? parseAllowedHost(hostOfUrl(text)) : { rule: RULE };
  }
  if (isIP(text) === 6) return { ok: `[${text}]` };
  const [, host = "", port] = /^(\[.*\]|[^:]*?)\.?(?::(\d{1,5}))?$/.exec(text) ?? [];
  const isHost = host.startsWith("[")
    ? isIP(host.slice(1, -1)) === 6
    : NAME.test(host) || parsePrefix(host) !== undefined;
  if (!isHost || Number(port ?? 0) > 65535) return { rule: RULE };
  return { ok: port === undefined ? host : `${host}:${Number(port)}` };
}

/** The host and port that a request for an HTTP or HTTPS URL connects to. */
export function hostOfUrl(text: string): string {
  const { hostname, port, protocol } = new URL(text);
  return `${hostname}:${port || (protocol === "http:" ? 80 : 443)}`;
}

const HOSTS = list(requiredKey({
  syntax: "host[:port] or IPv4 subnet",
  doc: "If this list is present, the server connects only to its hosts and to those that other " +
    "keys name. Add your git servers, notification targets and S3 endpoint. Needs " +
    "`wireguard.mode` `user` or `auto`.",
  parse: parseAllowedHost,
}));

/** An absent list allows every host, and an empty list none. */
const ALLOWED_HOSTS: Schema<readonly string[] | undefined> = {
  ...HOSTS,
  read: (value, path, report) => value === undefined ? undefined : HOSTS.read(value, path, report),
};

/** The limits of the server's process that do not follow from other keys. */
export const PERMISSIONS = section({ allowedHosts: ALLOWED_HOSTS });

/** With a network interface the server connects to an IPv6 subnet, which cannot be listed. */
export function checkPermissions(
  allowedHosts: unknown,
  mode: string | undefined,
  report: Report,
): void {
  if (allowedHosts === undefined || mode !== "tun" && mode !== "kernel") return;
  const rule = 'must be "user" or "auto" when permissions.allowedHosts is set, because the ' +
    "runtime cannot allow the tunnel's IPv6 subnet";
  report({ path: "wireguard.mode", value: mode, rule });
}
