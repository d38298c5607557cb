// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the endpoints of a registry in a machine configuration, as Talos does. @module */

import { Buffer } from "node:buffer";
import { asText, asTree, asTrees, type Tree, valueAt } from "../../adapters/kubernetes/objects.ts";
import type { MachineConfig } from "../machine_config.ts";

/** A URL at which a machine looks for an image. */
export interface RegistryEndpoint {
  /** Ends before the repository's name, usually with `/v2`. */
  readonly url: URL;
  /** Whether the configuration names it. Otherwise it is the registry itself. */
  readonly isMirror: boolean;
  /** The CAs to trust besides the public ones, PEM. */
  readonly authorities: string;
  readonly isInsecure: boolean;
}

type Documents = MachineConfig["documents"];

function named(documents: Documents, kind: string, name: string): Tree | undefined {
  return documents.find((each) => each.kind === kind && each.value.name === name)?.value;
}

function legacy(documents: Documents, ...path: readonly string[]): unknown {
  return documents.map(({ value }) => valueAt(value, "machine", "registries", ...path))
    .find(Boolean);
}

function mirrorOf(documents: Documents, name: string) {
  const document = named(documents, "RegistryMirrorConfig", name);
  if (document !== undefined) {
    return { endpoints: asTrees(document.endpoints), skipFallback: document.skipFallback };
  }
  const mirror = legacy(documents, "mirrors", name);
  if (mirror === undefined) return undefined;
  const { endpoints, overridePath, skipFallback } = asTree(mirror);
  const urls = Array.isArray(endpoints) ? endpoints : [];
  return { endpoints: urls.map((url): Tree => ({ url, overridePath })), skipFallback };
}

/** A CA for the registry replaces the machine's trusted roots. */
function trustOf(documents: Documents, host: string) {
  const document = named(documents, "RegistryTLSConfig", host);
  const tls = document ?? asTree(legacy(documents, "config", host, "tls"));
  const ca = document ? asText(tls.ca) : Buffer.from(asText(tls.ca), "base64").toString();
  const roots = documents.filter(({ kind }) => kind === "TrustedRootsConfig");
  return {
    authorities: ca || roots.map(({ value }) => asText(value.certificates)).join("\n"),
    isInsecure: tls.insecureSkipVerify === true,
  };
}

/** The endpoints for a registry's host, in the order in which they are tried. */
export function registryEndpoints(documents: Documents, host: string): RegistryEndpoint[] {
  const mirror = mirrorOf(documents, host) ?? mirrorOf(documents, "*");
  const mirrors = (mirror?.endpoints ?? []).flatMap(({ url: text, overridePath }) => {
    const url = URL.parse(asText(text));
    if (url === null) return [];
    const path = url.pathname.replace(/\/+$/, "");
    url.pathname = overridePath === true || path.endsWith("/v2") ? path : `${path}/v2`;
    return [{ url, isMirror: true }];
  });
  const origin = new URL(`https://${host === "docker.io" ? "registry-1.docker.io" : host}/v2`);
  return [...mirrors, ...mirror?.skipFallback === true ? [] : [{ url: origin, isMirror: false }]]
    .map((endpoint) => ({ ...endpoint, ...trustOf(documents, endpoint.url.host) }));
}
