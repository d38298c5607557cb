// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A simulated Talos 1.14 machine whose configuration can break it later: for new containers,
 * connections and lookups, or at the next boot. The causes are those of `lab/`.
 *
 * @module
 */

import { asText, asTrees, valueAt } from "../../../adapters/kubernetes/objects.ts";
import { registryEndpoints } from "../../../lab/images/registry_endpoints.ts";
import { sandboxError } from "../../../lab/kubernetes/containerd.ts";
import { unknownAuditField } from "../../../lab/kubernetes/pod_files.ts";
import { lookupError, SILENT_ADDRESSES } from "../../../lab/network/resolver.ts";
import type { MachineComponents } from "../../../talos/components.ts";
import { type ConfigDocument, parseDocuments } from "../../../talos/config/documents.ts";

/** A kernel module parameter with which the data disk does not appear. */
export const FATAL_PARAMETER = "no_disks";

const BOOT_MS = 20_000;

/** A configuration, and what it would break. */
export class Config {
  readonly documents: readonly ConfigDocument[];

  constructor(readonly text: string) {
    this.documents = parseDocuments(text);
  }

  #values(kind: string, ...path: string[]): unknown[] {
    return this.documents.filter((each) => each.kind === kind)
      .flatMap(({ value }) => valueAt(value, ...path) ?? []);
  }

  deadHostError(host: string): string | undefined {
    return SILENT_ADDRESSES.test(host) ? "i/o timeout" : lookupError(this.documents, host);
  }

  get joinUrl(): string {
    return asText(this.#values("SideroLinkConfig", "apiUrl")[0]);
  }

  get serviceSubnets(): string {
    return this.#values("KubeNetworkConfig", "serviceSubnets").join();
  }

  get isEncrypted(): boolean {
    return asTrees(this.#values("VolumeConfig", "encryption", "keys")).length > 0;
  }

  get joinError(): string | undefined {
    return this.deadHostError(URL.parse(this.joinUrl)?.hostname ?? "localhost");
  }

  get timeError(): string | undefined {
    const servers = this.#values("TimeSyncConfig", "ntp", "servers").map(asText);
    return firstIfAll(
      (servers.length > 0 ? servers : ["time.example"]).map((host) => this.deadHostError(host)),
    );
  }

  pullError(image: string): string | undefined {
    const endpoints = registryEndpoints(this.documents, image.replace(/\/.*/, ""));
    return firstIfAll(endpoints.map(({ url }) => this.deadHostError(url.hostname)));
  }

  /** Why no service starts in a boot with this configuration. The disks are not encrypted. */
  get bootError(): string | undefined {
    if (this.isEncrypted) return "EPHEMERAL does not open";
    const parameters = this.#values("KernelModuleConfig", "parameters").join();
    if (parameters.includes(FATAL_PARAMETER)) return "the data disk is missing";
    return this.timeError && "the time is not synchronized";
  }

  /** Why the API server does not start in a boot with this configuration. */
  get podError(): string | undefined {
    return unknownAuditField(this.documents) && "the audit policy is not rendered" ||
      sandboxError(this.documents);
  }
}

function firstIfAll(errors: readonly (string | undefined)[]): string | undefined {
  return errors.includes(undefined) ? undefined : errors[0];
}

/** One machine. Time passes only by {@linkcode Machine.advance}. */
export class Machine {
  readonly id: string;
  readonly address: string;
  readonly isControlPlane: boolean;
  /** The configuration on the disk, and the active one, which differs in try mode. */
  stored = new Config("");
  active = this.stored;
  version = "1.14.0";
  nextVersion = this.version;
  isUp = false;
  /** What has kept the services, or the static pods, from starting in this boot. */
  bootError: string | undefined;
  podError: string | undefined;
  /** Whether its etcd member has connected to the others in this boot. */
  hasEtcdPeers = false;
  /** Counts the boots. */
  boots = 0;
  #upAtMs = Infinity;
  #rollbackAtMs = Infinity;
  /** The join URL at which the tunnel was set up. It stays up without further lookups. */
  #joinedAt: string | undefined;

  constructor(number: number, isControlPlane: boolean) {
    this.id = `${isControlPlane ? "c" : "w"}${number}`;
    this.address = `10.0.0.${number}`;
    this.isControlPlane = isControlPlane;
  }

  get boot(): string {
    return `${this.id}-${this.boots}`;
  }

  get isReachable(): boolean {
    return this.isUp && this.#joinedAt === this.active.joinUrl;
  }

  get runsServices(): boolean {
    return this.isUp && this.bootError === undefined;
  }

  reboot(nowMs: number): void {
    this.isUp = this.hasEtcdPeers = false;
    this.#joinedAt = undefined;
    this.#rollbackAtMs = Infinity;
    this.#upAtMs = nowMs + BOOT_MS;
  }

  /** @param rollbackAtMs Set for try mode. */
  apply(text: string, rollbackAtMs = Infinity): void {
    this.active = new Config(text);
    this.#rollbackAtMs = rollbackAtMs;
    if (rollbackAtMs === Infinity) this.stored = this.active;
  }

  advance(nowMs: number): void {
    if (nowMs >= this.#upAtMs) {
      this.#upAtMs = Infinity;
      this.isUp = true;
      this.boots++;
      this.version = this.nextVersion;
      this.active = this.stored;
      this.bootError = this.active.bootError;
      this.podError = this.active.podError;
    }
    if (nowMs >= this.#rollbackAtMs) {
      this.#rollbackAtMs = Infinity;
      this.active = this.stored;
    }
    // Talos keeps trying what has failed. Only module parameters need another boot.
    if (this.bootError !== undefined && !this.bootError.includes("disk")) {
      this.bootError = this.active.bootError && this.bootError;
    }
    this.podError &&= this.active.podError;
    if (this.isUp && !this.isReachable && this.active.joinError === undefined) {
      this.#joinedAt = this.active.joinUrl;
    }
  }

  /** @param servesApi Whether its API server runs. */
  readComponents(servesApi: boolean): MachineComponents {
    const status = { isReady: true, reason: "" };
    const isRendered = unknownAuditField(this.active.documents) === undefined;
    return {
      nodename: this.id,
      registersNode: false,
      kubelet: this.runsServices ? { startedMs: 2, isHealthy: true } : undefined,
      kubeletSpec: { createdMs: 1, updatedMs: 1, unrendered: [] },
      staticPods: servesApi
        ? [{ name: "kube-apiserver", image: "", versions: {}, isRendered: true, status }]
        : [],
      podFiles: this.isControlPlane ? { wanted: "2", rendered: isRendered ? "2" : "1" } : undefined,
    };
  }
}
