// SPDX-License-Identifier: AGPL-3.0-or-later

/** The `registry` section of the server configuration, and the addresses that follow from it. @module */

import { dirname, join } from "node:path";
import { SERVER_TUNNEL_ADDRESS } from "../../lib/base/tunnel.ts";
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
import { parseOrigin, parseSize } from "../../lib/lang/config/values.ts";
import { formatHostPort } from "../../lib/lang/host_port.ts";
import { bind, flag, keyPlace, optionalText } from "./keys.ts";
import { REGISTRY_PORT } from "./tunnel_ports.ts";

/** A registry that the cache may pull from. Without a URL, its default one is used. */
interface Origin {
  readonly host: string;
  readonly url: string | undefined;
}

function parseRegistryOrigin(value: unknown): Parsed<Origin> {
  const text = typeof value === "string" ? value.trim().toLowerCase() : "";
  const hasScheme = text.includes("://");
  const parsed = parseOrigin(hasScheme ? text : `https://${text}`);
  return "ok" in parsed && !text.includes("*")
    ? { ok: { host: new URL(parsed.ok).host, url: hasScheme ? parsed.ok : undefined } }
    : { rule: "must be the host of a registry, such as ghcr.io, or its URL without a path" };
}

/** The built-in registry mirror. */
export const REGISTRY = section({
  enabled: flag(false, "Serves the imported offline bundles as a read-only registry mirror."),
  offline: flag(
    false,
    "Uses only the imported bundles: the server contacts no image factory, and offers exactly " +
      "the versions whose images are complete.",
  ),
  directory: optionalText(
    "path",
    "Directory of the imported bundles and the cache. Default: `registry` next to `machineStore.path`.",
  ),
  bindAddress: bind("0.0.0.0:5000", "Listen address of the registry. It has no authentication."),
  advertisedUrl: optionalKey({
    syntax: "URL",
    doc: "URL at which machines reach the registry. Default: the host of " +
      "`machineApiAdvertisedUrl` with the port of `bindAddress`.",
    parse: parseOrigin,
  }),
  tls: section({
    certificate: optionalText("path", "PEM file with the certificate chain. Requires `key`."),
    key: keyPlace("path", "PEM file with the private key. Requires `certificate`."),
  }),
  pullThrough: section({
    origins: list(requiredKey({
      syntax: "host or URL",
      doc: "Registries whose public images the server downloads on demand and caches.",
      parse: parseRegistryOrigin,
    })),
    maximumSize: key({
      syntax: "size",
      fallback: "20GiB",
      doc: "Size limit of the cache. The least recently used content is deleted first.",
      parse: parseSize,
    }),
  }),
});

interface Settings {
  readonly registry: ValueOf<typeof REGISTRY>;
  readonly machineApiAdvertisedUrl: { readonly host: string };
  readonly machineStore: { readonly path: string };
  readonly wireguard: { readonly enabled: boolean };
}

export function registryDirectory({ registry, machineStore }: Settings): string {
  return registry.directory ?? join(dirname(machineStore.path), "registry");
}

/** The endpoints of the mirror, in the order in which machines try them; none if it is off. */
export function registryMirrorUrls(settings: Settings): string[] {
  const { enabled, advertisedUrl, bindAddress: { port }, tls } = settings.registry;
  if (!enabled) return [];
  const address = formatHostPort({ host: settings.machineApiAdvertisedUrl.host, port });
  return [
    advertisedUrl ?? `${tls.certificate === undefined ? "http" : "https"}://${address}`,
    ...settings.wireguard.enabled ? [`http://[${SERVER_TUNNEL_ADDRESS}]:${REGISTRY_PORT}`] : [],
  ];
}

/** Refuses settings that have no effect while the registry is off. */
export function checkRegistry(
  { enabled, offline, pullThrough }: {
    readonly enabled?: boolean | undefined;
    readonly offline?: boolean | undefined;
    readonly pullThrough?: { readonly origins?: readonly unknown[] | undefined } | undefined;
  },
  report: Report,
): void {
  if (enabled !== false || offline !== true && !pullThrough?.origins?.length) return;
  const rule = "must be true when registry.offline or registry.pullThrough.origins is set";
  report({ path: "registry.enabled", value: false, rule });
}
