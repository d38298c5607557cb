// SPDX-License-Identifier: AGPL-3.0-or-later

/** The `netboot` section of the server configuration. @module */

import { dirname, join } from "node:path";
import {
  key,
  list,
  optionalKey,
  type Parsed,
  type Report,
  requiredKey,
  section,
  type ValueOf,
} from "../../lib/lang/config/schema.ts";
import {
  parseIntegerInRange,
  parseOrigin,
  parseTimeSpan,
  parseVersion,
} from "../../lib/lang/config/values.ts";
import { formatHostPort } from "../../lib/lang/host_port.ts";
import { parsePrefix } from "../../lib/lang/ip.ts";
import { bind, flag, optionalText } from "./keys.ts";

function parseNetwork(value: unknown): Parsed<string> {
  const text = typeof value === "string" ? value.trim().toLowerCase() : "";
  if (parsePrefix(text)) return { ok: text };
  return { rule: "must be one network in CIDR notation, such as 192.0.2.0/24" };
}

function parseSchematicId(value: unknown): Parsed<string> {
  const text = typeof value === "string" ? value.trim().toLowerCase() : "";
  return /^[0-9a-f]{64}$/.test(text)
    ? { ok: text }
    : { rule: "must be the ID of a schematic, 64 hexadecimal digits" };
}

/** iPXE splits its commands at spaces, and expands `${…}` and `\`. */
function parseKernelArgs(value: unknown): Parsed<string> {
  const text = typeof value === "string" ? value.trim() : "";
  if (/^[\w=,.:/@%+[\]-]+(?: +[\w=,.:/@%+[\]-]+)*$/.test(text) && text.length <= 512) {
    return { ok: text };
  }
  return { rule: "must be a kernel argument such as console=ttyS0,115200, without quotes" };
}

/** The port from which machines boot. */
export const NETBOOT = section({
  enabled: flag(false, "Serves an iPXE script and boot files over HTTP."),
  bindAddress: bind("0.0.0.0:8097", "Listen address for network boot."),
  advertisedUrl: optionalKey({
    syntax: "URL",
    doc: "URL at which machines reach that port. If unset: the host of `machineApiAdvertisedUrl`.",
    parse: parseOrigin,
  }),
  allowedNetworks: list(requiredKey({
    syntax: "CIDR",
    doc: "Networks that may boot. Any computer in them can get a join token.",
    parse: parseNetwork,
  })),
  talosVersion: optionalKey({
    syntax: "version",
    doc: "Talos version to boot. Required if network boot is enabled.",
    parse: parseVersion,
  }),
  schematic: optionalKey({
    syntax: "ID",
    doc: "Schematic to boot. If unset: the one in the bundles, or one without extensions.",
    parse: parseSchematicId,
  }),
  kernelArgs: list(requiredKey({
    syntax: "text",
    doc: "Extra kernel arguments for a network boot, such as `console=ttyS0`.",
    parse: parseKernelArgs,
  })),
  cacheDirectory: optionalText(
    "path",
    "Keeps the boot files from the image factory. If unset: `netboot` next to the state.",
  ),
  tokenLifetime: key({
    syntax: "duration",
    fallback: "1h",
    doc: "How long a machine has to join after it has fetched its script.",
    parse: parseTimeSpan(60_000, 'at least "1m"'),
  }),
  maximumPendingTokens: key({
    syntax: "number",
    fallback: 256,
    doc: "Limit of the machines that have a join token from network boot, but have not joined.",
    parse: parseIntegerInRange(1, 100_000),
  }),
});

/** The settings that the address of network boot depends on. */
interface Addresses {
  readonly netboot: ValueOf<typeof NETBOOT>;
  readonly machineApiAdvertisedUrl: { readonly host: string };
}

/** The path of the script that DHCP names. */
export const SCRIPT_PATH = "/boot.ipxe";

/** The URL of the script that DHCP names. */
export function netbootScriptUrl(
  { netboot, machineApiAdvertisedUrl: { host } }: Addresses,
): string {
  const own = `http://${formatHostPort({ host, port: netboot.bindAddress.port })}`;
  return (netboot.advertisedUrl ?? own) + SCRIPT_PATH;
}

/** Requires the keys that have no safe default. */
export function checkNetboot(source: unknown, report: Report): void {
  const given = (source as { netboot?: Record<string, unknown> } | undefined)?.netboot;
  if (given?.enabled !== true) return;
  for (const name of ["allowedNetworks", "talosVersion"]) {
    if (`${given[name] ?? ""}` !== "") continue;
    report({ path: `netboot.${name}`, value: undefined, rule: "is required for network boot" });
  }
}

/** The directory of the cached boot files. */
export function netbootDirectoryOf(
  { netboot, state }: {
    readonly netboot: { readonly cacheDirectory: string | undefined };
    readonly state: { readonly sqlite: { readonly path: string } };
  },
): string {
  return netboot.cacheDirectory ?? join(dirname(state.sqlite.path), "netboot");
}
