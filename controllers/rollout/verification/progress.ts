// SPDX-License-Identifier: AGPL-3.0-or-later

/** Where a machine is in a configuration change. @module */

import type { Resource } from "../../../lib/cosi/resource.ts";
import type {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import type { ConfigVerification } from "../../../resources/config/config_verification.ts";
import type { SettingChange, Settings } from "../../../talos/config/effects/settings.ts";
import { desiredSettings, findDeferred, runningSettings } from "../../safety/probes/deferred.ts";
import { hashConfig } from "../../config/config_hash.ts";

/** The stored inputs of a verification. */
export interface VerificationInputs {
  readonly config: Resource<typeof ClusterMachineConfig> | undefined;
  readonly applied: Resource<typeof ClusterMachineConfigStatus> | undefined;
  readonly current: Resource<typeof ConfigVerification> | undefined;
}

/** The desired configuration, compared with the running one. */
export interface Progress {
  readonly sha256: string;
  /** The changes that need a test and have not been applied. */
  readonly deferred: readonly SettingChange[];
  readonly desired: () => Settings;
  /** The machine has not passed the health gate since its last change. */
  readonly isSettling: boolean;
  readonly isApplied: boolean;
  readonly isNeeded: boolean;
}

export function progressOf({ config, applied, current }: VerificationInputs): Progress {
  const running = applied?.spec.clusterMachineConfigSha256 ?? "";
  const data = config?.spec.data ?? new Uint8Array();
  // Without a valid configuration, the machine keeps the one that it has.
  const sha256 = data.length === 0 || running === "" ? running : hashConfig(data, applied?.spec);
  const deferred = applied === undefined || sha256 === running ? [] : findDeferred(data, applied);
  return {
    sha256,
    deferred,
    desired: () =>
      applied && data.length === 0 ? runningSettings(applied, {}) : desiredSettings(data),
    isSettling: Boolean(applied?.spec.gate),
    isApplied: sha256 === running && !applied?.spec.applyingSha256,
    isNeeded: running !== "" && (deferred.length > 0 || current !== undefined),
  };
}
