// SPDX-License-Identifier: AGPL-3.0-or-later

/** The DNS lookups of a machine. No query is sent. @module */

import { isIP } from "node:net";
import { asText, asTrees, valueAt } from "../../adapters/kubernetes/objects.ts";
import type { ConfigDocument } from "../../talos/config/documents.ts";

/** Addresses at which nothing answers, so that users and tests can name a dead server. */
export const SILENT_ADDRESSES = /^203\.0\.113\.2\d\d$/;

/** Go's error for a name that the machine cannot resolve; `undefined` if it can. */
export function lookupError(
  documents: readonly ConfigDocument[],
  host: string,
): string | undefined {
  if (isIP(host) !== 0 || host === "localhost") return;
  if (staticAddressesOf(documents, host).length > 0) return;
  const servers = nameserversOf(documents);
  // Without configured servers, those from DHCP answer.
  if (servers.length > 0 && servers.every(isDeadNameserver)) {
    return `lookup ${host} on 127.0.0.53:53: server misbehaving`;
  }
  return /\.(invalid|batuta\.internal)\.?$/.test(host)
    ? `lookup ${host} on 127.0.0.53:53: no such host`
    : undefined;
}

/** An emulated machine runs no resolver on its loopback addresses. */
function isDeadNameserver(address: string): boolean {
  return SILENT_ADDRESSES.test(address) || address.startsWith("127.");
}

/** The configured name servers. */
export function nameserversOf(documents: readonly ConfigDocument[]): string[] {
  return documents.flatMap(({ kind, value }) =>
    kind === "ResolverConfig"
      ? asTrees(value.nameservers).map(({ address }) => asText(address))
      : textsOf(valueAt(value, "machine", "network", "nameservers"))
  );
}

/** The addresses of a name in the static host entries, of either form. */
export function staticAddressesOf(documents: readonly ConfigDocument[], host: string): string[] {
  return documents.flatMap(({ kind, value }) =>
    kind === "StaticHostConfig"
      ? [{ ip: value.name, aliases: value.hostnames }]
      : asTrees(valueAt(value, "machine", "network", "extraHostEntries"))
  ).filter(({ aliases }) =>
    textsOf(aliases).some((name) => name.toLowerCase() === host.toLowerCase())
  )
    .map(({ ip }) => asText(ip));
}

function textsOf(list: unknown): string[] {
  return Array.isArray(list) ? list.map(asText) : [];
}
