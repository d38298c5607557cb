// SPDX-License-Identifier: AGPL-3.0-or-later

/** The `workloadProxy` section of the server configuration. @module */

import { classifyHost } from "../../lib/lang/config/address.ts";
import {
  key,
  optionalKey,
  type Parsed,
  type Report,
  section,
} from "../../lib/lang/config/schema.ts";
import { parseBind, parseText } from "../../lib/lang/config/values.ts";

function isLocal(url: string): boolean {
  return /(?:^|\.)localhost$/.test(new URL(url).hostname);
}

/**
 * Parses the domain into an origin. `localhost` uses HTTP, because browsers trust it without TLS.
 */
function parseDomain(value: unknown): Parsed<string> {
  const text = typeof value === "string"
    ? value.trim().replace(/^(?:https?:\/\/)?(?:\*?\.)?/i, "")
    : "";
  const url = URL.parse(`https://${text}`);
  if (
    url === null || url.href !== `${url.origin}/` ||
    !/^(?:[a-z0-9-]+\.)*[a-z][a-z0-9-]*$/.test(url.hostname)
  ) {
    return { rule: "must be a domain such as apps.example.org, with a port unless that is 443" };
  }
  if (isLocal(url.origin)) return { ok: `http://${url.host}` };
  const isPublic = /^[^.]+$|^(?:ac|com?|edu|gov|net|org)\.\w\w$/.test(url.hostname);
  return isPublic
    ? { rule: "must be a domain of your own, not a public suffix" }
    : { ok: url.origin };
}

/** The port through which browsers reach exposed services. */
export const WORKLOAD_PROXY = section({
  domain: optionalKey({
    syntax: "domain[:port]",
    doc:
      "The workload proxy exposes Kubernetes Services at `https://NAME.domain`. If unset, the feature is off.",
    parse: parseDomain,
  }),
  bindAddress: key({
    syntax: "host:port",
    fallback: "127.0.0.1:8096",
    doc: "Listen address for exposed services. Must be loopback unless `tls` is set.",
    parse: parseBind,
  }),
  tls: section({
    certificate: optionalKey({
      syntax: "path",
      doc: "PEM file with a certificate for `*.domain`.",
      parse: parseText,
    }),
    key: optionalKey({
      syntax: "path",
      doc: "PEM file with the private key of the `*.domain` certificate.",
      parse: parseText,
    }),
  }),
  exposerImage: key({
    syntax: "image",
    fallback: "ghcr.io/siderolabs/kube-service-exposer:v0.2.0",
    doc: "Image of the DaemonSet that opens the ports of exposed services.",
    parse: parseText,
  }),
});

/** Refuses settings that would expose workloads to other hosts without authentication or TLS. */
export function checkWorkloadProxy(
  { domain, host, certificate, key }: Record<
    "domain" | "host" | "certificate" | "key",
    string | undefined
  >,
  hasAccounts: boolean,
  report: Report,
): void {
  if (domain === undefined || host === undefined) return;
  const refuse = (path: string, value: string, rule: string) =>
    report({ path: `workloadProxy.${path}`, value, rule });
  if ((certificate === undefined) !== (key === undefined)) {
    refuse("tls", "", "must have both certificate and key");
  }
  if (certificate === undefined && classifyHost(host) !== "loopback") {
    refuse("bindAddress", host, "must be a loopback address without workloadProxy.tls");
  }
  if (certificate !== undefined && isLocal(domain)) {
    refuse("domain", domain, "is served without TLS: remove workloadProxy.tls");
  }
  if (!hasAccounts && !isLocal(domain)) {
    refuse(
      "domain",
      domain,
      "must be under localhost while authentication is disabled: set auth.enabled: true",
    );
  }
}
