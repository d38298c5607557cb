// SPDX-License-Identifier: AGPL-3.0-or-later

/** The `site` section of the server configuration. @module */

import { isIP } from "node:net";
import {
  key,
  list,
  optionalKey,
  type Parsed,
  type Report,
  requiredKey,
  section,
} from "../../lib/lang/config/schema.ts";
import { parseAnyText, parseOptionalSecret, parseWebUrl } from "../../lib/lang/config/values.ts";
import { flag, optionalText } from "./keys.ts";

const HOST_NAME = /^[a-z0-9](?:[a-z0-9.-]{0,251}[a-z0-9])?$/;

function hostText(value: unknown): string {
  return typeof value === "string" ? value.trim().toLowerCase() : "";
}

function parseRegistry(value: unknown): Parsed<string> {
  const text = hostText(value);
  if (text === "*" || HOST_NAME.test(text.replace(/:\d{1,5}$/, ""))) return { ok: text };
  return { rule: 'must be "*" or the host of a registry, such as ghcr.io, without a scheme' };
}

function parseTimeServer(value: unknown): Parsed<string> {
  const text = hostText(value);
  if (isIP(text) !== 0 || HOST_NAME.test(text)) return { ok: text };
  return { rule: "must be one host name or IP address, without a port" };
}

function parseProxyUrl(value: unknown): Parsed<string> {
  const parsed = parseWebUrl(value);
  if ("ok" in parsed && new URL(parsed.ok).pathname === "/") return parsed;
  return {
    rule: "must be a URL such as http://proxy.example.org:3128; " +
      "put credentials in site.proxy.username and site.proxy.password",
  };
}

function parseBypass(value: unknown): Parsed<string[]> {
  const items = hostText(value).split(/[\s,;]+/).filter((item) => item !== "");
  if (typeof value === "string" && items.every((item) => /^[\w*.:[\]-]+(?:\/\d+)?$/.test(item))) {
    return { ok: items };
  }
  return { rule: "must be a host, a domain such as .example.org, or a network in CIDR notation" };
}

/** The settings that all machines get. */
export const SITE = section({
  caBundle: optionalText("path", "PEM file with CA certificates that machines trust."),
  registryMirrors: list(section({
    registry: requiredKey({
      syntax: "host",
      doc: "Registry to mirror, or `*` for all. An entry for `*` replaces the built-in registry.",
      parse: parseRegistry,
    }),
    endpoints: list(requiredKey({
      syntax: "URL",
      doc: "Mirrors in the order in which machines try them.",
      parse: parseWebUrl,
    })),
    overridePath: flag(false, "Uses the endpoints' paths without adding `/v2`, as Harbor needs."),
    skipFallback: flag(false, "Never tries the registry itself. Needs Talos 1.9."),
  })),
  timeServers: list(requiredKey({
    syntax: "host",
    doc: "NTP servers for machines. They replace the built-in time server.",
    parse: parseTimeServer,
  })),
  proxy: section({
    url: optionalKey({
      syntax: "URL",
      doc: "HTTP proxy for machines. The server itself does not use it.",
      secret: true,
      parse: parseProxyUrl,
    }),
    username: key({
      syntax: "text",
      fallback: "",
      doc: "User name for the proxy.",
      parse: parseAnyText,
    }),
    password: key({
      syntax: "text",
      fallback: "",
      secret: true,
      doc: "Password for the proxy. Only the members of clusters get it.",
      parse: parseOptionalSecret,
    }),
    noProxy: list(requiredKey({
      syntax: "host, domain or CIDR",
      doc: "Bypasses the proxy, in addition to private addresses and the cluster's own.",
      parse: parseBypass,
    })),
    forServer: flag(false, "Machines also reach this server through the proxy."),
  }),
});

interface PartialSite {
  readonly registryMirrors?:
    | readonly { readonly registry?: string | undefined; readonly endpoints?: unknown }[]
    | undefined;
  readonly proxy?: { readonly username?: unknown; readonly password?: unknown } | undefined;
}

/** Checks the rules that involve several keys of the section. */
export function checkSite(site: PartialSite | undefined, source: unknown, report: Report): void {
  const given = (source as { site?: { proxy?: { url?: unknown } } } | undefined)?.site?.proxy;
  const { username, password } = site?.proxy ?? {};
  if ((username || password) && !given?.url) {
    report({ path: "site.proxy.url", value: undefined, rule: "is required with credentials" });
  }
  if (password && username === "") {
    report({ path: "site.proxy.username", value: undefined, rule: "is required with a password" });
  }
  const seen = new Set<string | undefined>();
  for (const [index, { registry, endpoints }] of site?.registryMirrors?.entries() ?? []) {
    const path = `site.registryMirrors[${index}]`;
    if (registry !== undefined && seen.has(registry)) {
      report({ path: `${path}.registry`, value: registry, rule: "must be listed only once" });
    }
    seen.add(registry);
    if (Array.isArray(endpoints) && endpoints.length === 0) {
      report({ path: `${path}.endpoints`, value: undefined, rule: "must name at least one URL" });
    }
  }
}
