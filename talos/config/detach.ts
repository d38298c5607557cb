// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Removes the references to the management server from a machine configuration. Talos applies all
 * these changes without a reboot.
 *
 * @module
 */

import { SERVER_TUNNEL_ADDRESS } from "../../lib/base/tunnel.ts";
import { stringsOf } from "./adoption/findings.ts";
import { isJoinDocument } from "./adoption/join_documents.ts";
import { type ConfigModel, encodeConfig, loadConfig, type ModelDocument } from "./config_load.ts";
import { WORKER_ENDPOINT } from "./generate/worker_endpoint.ts";
import type { Fields } from "./schema/decode.ts";
import { MAIN_KIND } from "./schema/schema.ts";
import { secretsHeaderOf } from "./secret_values.ts";

/** The server's services outside the tunnel, and the replacement for its discovery service. */
export interface ServerServices {
  /** The URLs of its registry mirror and discovery service, and the names of its time server. */
  readonly builtIn: readonly string[];
  /** Absent if the cluster must not use a public discovery service. */
  readonly publicDiscovery: string | undefined;
}

/** A service of the server that a configuration can use. */
export type ServiceName = "discovery" | "mirror" | "time";

/** The result of {@linkcode detachConfig}. */
export interface DetachedConfig {
  readonly text: string;
  /** The services that were removed, each with whether the configuration names another server. */
  readonly removed: ReadonlyMap<ServiceName, { readonly hasOther: boolean }>;
  /** The places, such as `machine.logging.destinations.0.endpoint`, that still name the server. */
  readonly leftovers: readonly string[];
  readonly usesKubeSpan: boolean;
}

/** The issuer is only a name, and a KMS key cannot be removed without a reboot. */
const KEPT =
  /(?:service-account-issuer|api-audiences|^KubeServiceAccountConfig\.|\.kms\.endpoint$)/;

/** Whether a URL or an address with a port leads into the server's tunnel. */
export function isTunnelUrl(text: string): boolean {
  return text.toLowerCase().includes(`[${SERVER_TUNNEL_ADDRESS}]`);
}

function valueAt(value: unknown, path: string): unknown {
  return path.split(".").reduce((outer, step) => (outer as Fields | undefined)?.[step], value);
}

/** Sets the value at a path, or removes it. */
function withValue(fields: Fields, path: string, value: unknown): Fields {
  const [step = "", ...rest] = path.split(".");
  const { [step]: below, ...others } = fields;
  if (rest.length === 0) return value === undefined ? others : { ...others, [step]: value };
  return { ...others, [step]: withValue((below ?? {}) as Fields, rest.join("."), value) };
}

class Detacher {
  readonly removed = new Map<ServiceName, { hasOther: boolean }>();
  readonly #services: ServerServices;

  constructor(services: ServerServices) {
    this.#services = services;
  }

  /** The document without the server; `undefined` if nothing else is left in it. */
  detach(document: ModelDocument, model: ConfigModel): Fields | undefined {
    const { kind, value } = document;
    if (isJoinDocument(document)) return undefined;
    if (kind === MAIN_KIND) {
      return this.#discovery(this.#mirrors(this.#time(value, "machine.time.servers")));
    }
    if (kind === "TimeSyncConfig") {
      const rest = this.#time(value, "ntp.servers");
      return valueAt(rest, "ntp.servers") === undefined ? withValue(rest, "ntp", undefined) : rest;
    }
    if (kind === "RegistryMirrorConfig") return this.#mirror(value);
    if (kind !== "DiscoveryServiceConfig" || !this.#isOwnUrl(value.endpoint)) return value;
    const endpoint = this.#services.publicDiscovery;
    const hasOther = model.some((other) => other.kind === kind && other !== document);
    this.removed.set("discovery", { hasOther: hasOther || endpoint !== undefined });
    return hasOther || endpoint === undefined ? undefined : { ...value, endpoint };
  }

  #isOwnUrl(value: unknown): boolean {
    const url = String(value).replace(/\/$/, "");
    return isTunnelUrl(url) || this.#services.builtIn.includes(url);
  }

  #others(name: ServiceName, list: unknown, isOwn: (item: unknown) => boolean) {
    if (!Array.isArray(list) || !list.some(isOwn)) return list;
    const others = list.filter((item) => !isOwn(item));
    const hasOther = others.length > 0 && this.removed.get(name)?.hasOther !== false;
    this.removed.set(name, { hasOther });
    return others.length === 0 ? undefined : others;
  }

  #time(value: Fields, path: string): Fields {
    const servers = valueAt(value, path);
    const isOwn = (server: unknown) => this.#services.builtIn.includes(String(server));
    const others = this.#others("time", servers, isOwn);
    return others === servers ? value : withValue(value, path, others);
  }

  #mirror(mirror: Fields): Fields | undefined {
    const endpoints = this.#others(
      "mirror",
      mirror.endpoints,
      (item) => this.#isOwnUrl(valueAt(item, "url") ?? item),
    );
    if (endpoints === mirror.endpoints) return mirror;
    return endpoints === undefined ? undefined : { ...mirror, endpoints };
  }

  #mirrors(value: Fields): Fields {
    const path = "machine.registries.mirrors";
    const mirrors = valueAt(value, path);
    if (!(mirrors instanceof Map)) return value;
    const kept = [...mirrors].map(([host, mirror]) =>
      [host, mirror && this.#mirror(mirror)] as const
    )
      .filter(([, mirror]) => mirror !== undefined);
    return withValue(value, path, new Map(kept));
  }

  #discovery(value: Fields): Fields {
    const path = "cluster.discovery.registries.service.endpoint";
    if (!this.#isOwnUrl(valueAt(value, path))) return value;
    const endpoint = this.#services.publicDiscovery;
    this.removed.set("discovery", { hasOther: endpoint !== undefined });
    const replaced = withValue(value, path, endpoint);
    return endpoint ? replaced : withValue(replaced, "cluster.discovery.enabled", false);
  }
}

/** Removes the join documents, and the server's discovery service, mirror and time server. */
export function detachConfig(config: string, services: ServerServices): DetachedConfig {
  const detacher = new Detacher(services);
  const model = loadConfig(config).flatMap((document, _, all) => {
    const value = detacher.detach(document, all);
    return value === undefined ? [] : [{ ...document, value }];
  });
  return {
    // The header lets the server redact the configuration for as long as it reaches the machine.
    text: secretsHeaderOf(config) + encodeConfig(model),
    removed: detacher.removed,
    leftovers: stringsOf(model)
      .filter(([place, text]) => isTunnelUrl(text) && !KEPT.test(place) || text === WORKER_ENDPOINT)
      .map(([place]) => place),
    usesKubeSpan: model.some(({ kind, value }) =>
      valueAt(value, kind === "KubeSpanConfig" ? "enabled" : "machine.network.kubespan.enabled")
    ),
  };
}
