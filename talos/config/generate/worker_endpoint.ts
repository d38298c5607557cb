// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The endpoint with which a worker boots without the server: a name whose static host entries are
 * the control planes' own addresses, and the server's tunnel address for first boots and NAT.
 *
 * Only KubePrism and the client of trustd resolve the name. Kubernetes clients call KubePrism on
 * localhost, so no certificate has the name. The entries are in `machine.network.extraHostEntries`
 * under every contract, because a StaticHostConfig would merge with a user's for the same address.
 *
 * StaticEndpointsConfig of Talos 1.15 cannot replace them: KubePrism does not read it, so the
 * kubelet of a worker would find no API server.
 *
 * @module
 */

import { SERVER_TUNNEL_ADDRESS, WORKER_API_PORT } from "../../../lib/base/tunnel.ts";
import { type Draft, put, read, take } from "../convert/draft.ts";
import { MAIN_KIND } from "../schema/schema.ts";
import { pickList } from "../validate/checks.ts";
import { writeYaml } from "../../../lib/lang/yaml/write.ts";

/** The name. Each worker defines it for itself, so it is the same in all clusters. */
export const CONTROL_PLANE_HOST = "control-plane.batuta.internal";

/** The endpoint of a worker that has the host entries. */
export const WORKER_ENDPOINT = `https://${CONTROL_PLANE_HOST}:${WORKER_API_PORT}`;

/** The field with the host entries. */
export const HOST_ENTRIES = "machine.network.extraHostEntries";

/** How a worker finds its control planes. */
export interface WorkerRoute {
  /** The control planes' own addresses. */
  readonly addresses: readonly string[];
  /** Unset until a running worker has the host entries, because KubePrism needs them first. */
  readonly usesName: boolean;
}

/** Whether an item of {@linkcode HOST_ENTRIES} is one that the server maintains. */
export function isControlPlaneEntry(entry: unknown): boolean {
  const aliases = pickList(entry, "aliases");
  return aliases.length === 1 && aliases[0] === CONTROL_PLANE_HOST;
}

/** Without KubePrism, the kubelet would call the name itself, and reject the certificate. */
export function hasKubePrism(draft: Draft): boolean {
  return draft.has("KubePrismConfig") || read(draft, "machine.features.kubePrism.enabled") === true;
}

/** Replaces the name's entries with these control planes and the server; `undefined` removes them. */
export function setHostEntries(draft: Draft, controlPlanes: readonly string[] | undefined): void {
  const addresses = controlPlanes ? [...controlPlanes, SERVER_TUNNEL_ADDRESS] : [];
  const present = pickList(draft.get(MAIN_KIND)?.value, HOST_ENTRIES);
  const entries = [
    ...present.filter((entry) => !isControlPlaneEntry(entry)),
    ...addresses.map((ip) => ({ ip, aliases: [CONTROL_PLANE_HOST] })),
  ];
  if (present.length > 0) take(draft, HOST_ENTRIES);
  if (entries.length > 0) put(draft, MAIN_KIND, HOST_ENTRIES, entries);
}

/** Sets the endpoint, by default to the name, in the form that the configuration has. */
export function setWorkerEndpoint(draft: Draft, url = WORKER_ENDPOINT): void {
  const [kind, path] = draft.has("KubeClusterConfig")
    ? ["KubeClusterConfig", "endpoint"]
    : [MAIN_KIND, "cluster.controlPlane.endpoint"];
  take(draft, path, kind);
  put(draft, kind, path, url);
}

const ENTRY = new RegExp(
  `^ *- ip: ["']?([\\da-f.:]+)["']?\\n +aliases:\\n +- ${RegExp.escape(CONTROL_PLANE_HOST)}$`,
  "gm",
);

/**
 * The route in a configuration as Talos or the server prints it; absent without the host entries.
 * It does not parse the text, because it runs for every status of every worker.
 */
export function routeInText(config: string): WorkerRoute | undefined {
  if (!config.includes(CONTROL_PLANE_HOST)) return undefined;
  const all = [...config.matchAll(ENTRY)].map(([, address = ""]) => address);
  if (all.length === 0) return undefined;
  const addresses = all.filter((address) => address !== SERVER_TUNNEL_ADDRESS);
  return { addresses, usesName: config.includes(WORKER_ENDPOINT) };
}

const ALIAS = `\\n +aliases:\\n +- ${RegExp.escape(CONTROL_PLANE_HOST)}\\n`;

/** Captures the control planes' entries, and the text around the address of the server's entry. */
const ENTRIES = new RegExp(
  `^((?: *- ip: \\S+${ALIAS})*)( *- ip: )(?=${SERVER_TUNNEL_ADDRESS}(${ALIAS}))`,
  "m",
);

/** The control planes that {@linkcode withAddresses} would replace; absent if it finds no entries. */
export function addressesInText(config: string): readonly string[] | undefined {
  const entries = config.includes(CONTROL_PLANE_HOST) ? ENTRIES.exec(config)?.[1] : undefined;
  return entries === undefined ? undefined : routeInText(entries)?.addresses ?? [];
}

/** Replaces the control planes in a printed configuration, and keeps every other byte. */
export function withAddresses(config: string, controlPlanes: readonly string[]): string {
  return config.replace(
    ENTRIES,
    (_match, _entries, prefix: string, alias: string) =>
      controlPlanes.map((ip) => prefix + writeYaml(ip).trimEnd() + alias).join("") + prefix,
  );
}
