// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reduces a configuration to the settings that decide what a machine needs for a boot. @module */

import { createHash } from "node:crypto";
import type { Found } from "../../../lib/cosi/inputs.ts";
import type { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { canonicalAddress } from "../../../lib/lang/ip.ts";
import { parseDuration } from "../../../lib/lang/duration.ts";
import { normalize } from "../../../talos/config/convert/normalize.ts";
import { encryptedVolumes, isServerKey } from "../../../talos/config/encryption.ts";
import { pick, pickList, pickText } from "../../../talos/config/validate/checks.ts";
import { documentsOf } from "../../config/config_text.ts";
import {
  type Documents,
  isControlPlane,
  mainValueOf,
  textsOf,
  valueOf,
} from "../config_risk/fields.ts";
import { volumeIdOf } from "../config_risk/volumes.ts";
import { addressingOf, ipOf } from "../config_risk/node_addresses.ts";

/** What a machine's configuration says about its boot. */
export interface BootFacts {
  readonly isControlPlane: boolean;
  readonly hasKubePrism: boolean;
  readonly endpointHost: string;
  readonly endpointPort: number;
  /** The static host entries of the endpoint, sorted. */
  readonly endpointAddresses: readonly string[];
  /** Absent for a worker. */
  readonly apiServer?: {
    readonly port: number;
    readonly staticAddresses: readonly string[];
    readonly virtualIps: readonly string[];
  };
  readonly waitsForTime: boolean;
  /** The volumes that the server's KMS unlocks, by Talos's ID, with the slots of their other keys. */
  readonly otherKeySlots: ReadonlyMap<string, readonly number[]>;
  /** The endpoints of each mirror that has no fallback, by registry. */
  readonly onlyMirrors: ReadonlyMap<string, readonly string[]>;
}

/** Talos reboots a machine whose services have not started after this time. */
const BOOT_LIMIT_SECONDS = 70 * 60;

/** Values that differ between the machines of a set, and that no fact depends on. */
const OWN_VALUES = /^ *(?:hostname|disk|image|uniqueToken|apiUrl): [^\s&|>{[].*$/gm;

const DEFAULT_API_PORT = 6443;

const MAX_CACHED = 4_096;
const BY_HASH = new Map<string, BootFacts | undefined>();

/** Reads a configuration, redacted or not; `undefined` if it is empty or invalid. */
export function bootFactsOf(text: string): BootFacts | undefined {
  // A large cluster has few different texts, and parsing is the cost of the verdict.
  const hash = createHash("sha256").update(text.replace(OWN_VALUES, "")).digest("base64");
  if (BY_HASH.has(hash)) return BY_HASH.get(hash);
  const written = documentsOf(text);
  const facts = written?.length ? read(normalize(written)) : undefined;
  if (BY_HASH.size >= MAX_CACHED) BY_HASH.clear();
  BY_HASH.set(hash, facts);
  return facts;
}

/** An unchanged resource is not even hashed again. */
const BY_SPEC = new WeakMap<object, BootFacts | undefined>();

/** Reads the configuration that a machine runs. */
export function runningFactsOf(
  status: Found<typeof ClusterMachineConfigStatus>,
): BootFacts | undefined {
  if (status === undefined) return undefined;
  const { spec } = status;
  if (!BY_SPEC.has(spec)) BY_SPEC.set(spec, bootFactsOf(spec.redactedCurrentMachineConfig));
  return BY_SPEC.get(spec);
}

/** The host of a URL, with an address in its canonical form. */
export function hostOf(url: string): string {
  const host = URL.parse(url)?.hostname.replace(/^\[|\]$/g, "") ?? "";
  return canonicalAddress(host) ?? host;
}

function read(documents: Documents): BootFacts {
  const { statics, virtualIps } = addressingOf(documents);
  const [endpoint = ""] = textsOf(
    valueOf(documents, "KubeClusterConfig", "endpoint") ??
      mainValueOf(documents, "cluster.controlPlane.endpoint"),
  );
  const endpointHost = hostOf(endpoint);
  return {
    isControlPlane: isControlPlane(documents),
    hasKubePrism: documents.some(({ kind }) => kind === "KubePrismConfig"),
    ...isControlPlane(documents) && {
      apiServer: {
        port: Number(valueOf(documents, "KubeAPIServerConfig", "apiPort") || DEFAULT_API_PORT),
        staticAddresses: statics.map(ipOf),
        virtualIps: virtualIps.map(ipOf),
      },
    },
    endpointHost,
    endpointPort: Number(URL.parse(endpoint)?.port || 443),
    endpointAddresses: addressesOf(documents, endpointHost),
    waitsForTime: waitsForTime(documents.find(({ kind }) => kind === "TimeSyncConfig")?.value),
    otherKeySlots: new Map(
      [...encryptedVolumes(documents)].filter(([, keys]) => keys.some(isServerKey))
        .map(([name, keys]) => [
          volumeIdOf(name),
          keys.filter((key) => !isServerKey(key)).map(({ slot }) => slot),
        ]),
    ),
    onlyMirrors: onlyMirrorsOf(documents),
  };
}

function addressesOf(documents: Documents, host: string): string[] {
  const entries = [
    ...pickList(mainValueOf(documents, "machine"), "network.extraHostEntries"),
    ...documents.filter(({ kind }) => kind === "StaticHostConfig")
      .map(({ name, value }) => ({ ip: name, aliases: value.hostnames })),
  ];
  const addresses = entries
    .filter((entry) => textsOf(pick(entry, "aliases")).some((name) => name.toLowerCase() === host))
    .flatMap((entry) => canonicalAddress(pickText(entry, "ip")) ?? []);
  return [...new Set(addresses)].sort();
}

function waitsForTime(settings: unknown): boolean {
  const hasDevice = pickList(settings, "ptp.devices").length > 0 ||
    textsOf(pick(settings, "ntp.servers")).some((server) => server.startsWith("/dev/"));
  if (hasDevice || pick(settings, "enabled") === false) return false;
  const seconds = parseDuration(pickText(settings, "bootTimeout")) ?? 0;
  return seconds <= 0 || seconds >= BOOT_LIMIT_SECONDS;
}

/** Talos prefers a mirror's document to its field. */
function onlyMirrorsOf(documents: Documents): BootFacts["onlyMirrors"] {
  const mirrors = new Map<string, unknown>([
    ...Object.entries(Object(mainValueOf(documents, "machine.registries.mirrors"))),
    ...documents.filter(({ kind }) => kind === "RegistryMirrorConfig")
      .map(({ name = "", value }) => [name, value] as const),
  ]);
  return new Map(
    [...mirrors].filter(([, mirror]) => pick(mirror, "skipFallback") === true)
      .map(([registry, mirror]) => [
        registry,
        pickList(mirror, "endpoints").map((each) =>
          typeof each === "string" ? each : pickText(each, "url")
        ),
      ]),
  );
}
