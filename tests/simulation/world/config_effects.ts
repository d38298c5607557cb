// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * How a configuration of Talos 1.14 can break its machine later: for new containers,
 * connections and lookups, or at the next boot. The causes are those of `lab/`.
 *
 * @module
 */

import { asText, asTrees, valueAt } from "../../../adapters/kubernetes/objects.ts";
import { registryEndpoints } from "../../../lab/images/registry_endpoints.ts";
import { sandboxError } from "../../../lab/kubernetes/containerd.ts";
import { unknownAuditField } from "../../../lab/kubernetes/pod_files.ts";
import { lookupError, SILENT_ADDRESSES } from "../../../lab/network/resolver.ts";
import { type ConfigDocument } from "../../../talos/config/documents.ts";

/** A kernel module parameter with which the data disk does not appear. */
export const FATAL_PARAMETER = "no_disks";

/** The error of a boot with that parameter. */
export const NO_DATA_DISK = "the data disk is missing";

/** The error of a boot without a time server. */
export const NO_TIME = "the time is not synchronized";

/** The faults that one configuration causes. */
export class ConfigEffects {
  readonly documents: readonly ConfigDocument[];

  constructor(documents: readonly ConfigDocument[]) {
    this.documents = documents;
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
    if (parameters.includes(FATAL_PARAMETER)) return NO_DATA_DISK;
    return this.timeError && NO_TIME;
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
