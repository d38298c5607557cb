// SPDX-License-Identifier: AGPL-3.0-or-later

/** Adapts a configuration that `batuta init` wrote, so that tests can run side by side. @module */

import { parseDocument } from "yaml";
import { freeTcpPort } from "./ports.ts";

/**
 * Moves the listeners to free loopback ports, turns off the tunnel and downloads, and sets further
 * keys by their dotted paths. Returns the API's port.
 */
export function useFreePorts(path: string, more: Readonly<Record<string, unknown>> = {}): number {
  const document = parseDocument(Deno.readTextFileSync(path));
  const port = freeTcpPort();
  const { hostname } = new URL(String(document.getIn(["api", "advertisedUrl"])));
  const keys = {
    "api.bindAddress": `127.0.0.1:${port}`,
    "api.advertisedUrl": `https://${hostname}:${port}`,
    "kubernetesProxy.bindAddress": "127.0.0.1:0",
    "siderolink.bindAddress": "127.0.0.1:0",
    "wireguard.enabled": false,
    "compression.download": false,
    "kubernetesReleases.discover": false,
    ...more,
  };
  for (const [key, value] of Object.entries(keys)) document.setIn(key.split("."), value);
  Deno.writeTextFileSync(path, String(document));
  return port;
}
